// Counts of puts by resource and prefix, as in `core/quotas/usual_counts.py`.
#include "native.h"

// The places in `Cell.sums`.
enum { KEYS, LIVE_BYTES, WRITES, WRITTEN_BYTES, SUMS };

// The caller releases the view of an `array("q")`, unless this fails.
static int view_numbers(PyObject *array, Py_buffer *view, Py_ssize_t count_min) {
  if (!array || PyObject_GetBuffer(array, view, PyBUF_WRITABLE)) return -1;
  if (view->itemsize == 8 && view->len / 8 >= count_min) return 0;
  PyBuffer_Release(view);
  wrong_type("an array with enough numbers of 64 bits");
  return -1;
}

static int append_number(PyObject *packed, int64_t number) {
  if (!packed) return -1;
  if (!PyByteArray_CheckExact(packed)) {
    wrong_type("a bytearray");
    return -1;
  }
  Py_ssize_t size = PyByteArray_GET_SIZE(packed);
  if (PyByteArray_Resize(packed, size + 8)) return -1;
  memcpy(PyByteArray_AS_STRING(packed) + size, &number, 8);
  return 0;
}

static int add_replaced(PyObject *cell, PyObject *put, int64_t size) {
  int64_t revision = 0;
  OWNED old = to_number(ITEM(put, AT_MOD), &revision) ? NULL : GET(cell, replaced);
  OWNED revisions = GET(old, revisions);
  OWNED sizes = revisions ? GET(old, sizes) : NULL;
  return sizes ? append_number(revisions, revision) || append_number(sizes, size) : -1;
}

static int use_room(PyObject *cell, int64_t grown, int64_t *least) {
  OWNED accounts = GET(cell, accounts);
  if (!accounts) return -1;
  if (!PyTuple_CheckExact(accounts)) {
    wrong_type("a tuple");
    return -1;
  }
  for (Py_ssize_t at = 0; at < PyTuple_GET_SIZE(accounts); at++) {
    int64_t room;
    if (GET_NUMBER(ITEM(accounts, at), room_bytes, &room)) return -1;
    room = (int64_t)((uint64_t)room - (uint64_t)grown);
    if (grown && SET_NUMBER(ITEM(accounts, at), room_bytes, room)) return -1;
    if (room < *least) *least = room;
  }
  return 0;
}

static Took count_put(PyObject *put, int64_t replaced, PyObject *cells, int64_t *least) {
  Span key, framed;
  int64_t version;
  if (!IS_TUPLE(put, Version, VERSION_FIELDS)) return LEFT;
  if (to_number(ITEM(put, AT_VERSION), &version) || to_span(ITEM(put, AT_KEY), &key) ||
      to_span(ITEM(put, AT_FRAMED), &framed))
    return FAILED;
  if (!version) return LEFT;
  const uint8_t *slash = memrchr(key.start, '/', key.size);
  OWNED directory =
      slash ? bytes_of((Span){key.start, (size_t)(slash - key.start)}) : Py_NewRef(Py_None);
  OWNED cell = directory ? Py_XNewRef(PyDict_GetItemWithError(cells, directory)) : NULL;
  if (!cell) return PyErr_Occurred() ? FAILED : LEFT;
  // Unsigned, so that numbers which no state has wrap around.
  uint64_t size = framed.size + (uint64_t)py.VERSION_COST_BYTES;
  uint64_t grown = size + (replaced ? -(uint64_t)replaced : key.size + (uint64_t)py.KEY_COST_BYTES);
  Py_buffer view;
  OWNED array = GET(cell, sums);
  if (view_numbers(array, &view, SUMS)) return FAILED;
  uint64_t *sums = view.buf;
  sums[KEYS] += !replaced;
  sums[LIVE_BYTES] += grown;
  sums[WRITES] += 1;
  sums[WRITTEN_BYTES] += size;
  PyBuffer_Release(&view);
  if (replaced && add_replaced(cell, put, replaced)) return FAILED;
  return use_room(cell, (int64_t)grown, least) ? FAILED : TAKEN;
}

// (entries, superseded, start, cells) -> (where it stopped, the least room)
PyObject *native_count_puts(PyObject *const *args) {
  int64_t at, least = py.UNLIMITED_BYTES;
  Py_buffer view;
  if (!PyList_CheckExact(args[0]) || !PyDict_CheckExact(args[3]))
    return wrong_type("a list and a dict");
  if (to_number(args[2], &at)) return NULL;
  if (at < 0) return wrong_type("a place in the list");
  Py_ssize_t count = PyList_GET_SIZE(args[0]);
  if (view_numbers(args[1], &view, count)) return NULL;
  Took took = TAKEN;
  for (; at < count && at < PyList_GET_SIZE(args[0]); at++) {
    OWNED put = Py_NewRef(PyList_GET_ITEM(args[0], at));
    if ((took = count_put(put, ((int64_t *)view.buf)[at], args[3], &least)) != TAKEN) break;
  }
  PyBuffer_Release(&view);
  return took == FAILED ? NULL : Py_BuildValue("LL", (long long)at, (long long)least);
}
