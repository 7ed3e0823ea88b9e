// Applied changes become rows of the store, as in `net/event_loop/rows.py`.
#include "native.h"

typedef struct {
  PyObject *rows, *history;
  int64_t put_count, key_bytes, value_bytes, delete_count;
} Gathered;

// Returns the number of the key's change before this one, borrowed; 0 without one.
static PyObject *previous_of(PyObject *history, PyObject *key, int64_t number) {
  PyObject *older = PyDict_GetItemWithError(history, key), *found = py.zero;
  if (!older) return PyErr_Occurred() ? NULL : found;
  if (!PyList_Check(older)) return wrong_type("a list of versions");
  // A bisection that tries the last version first.
  Py_ssize_t low = 0, high = PyList_GET_SIZE(older);
  for (Py_ssize_t at = high - 1; low < high; at = (low + high) / 2) {
    PyObject *version = PyList_GET_ITEM(older, at);
    int64_t other;
    if (!PyTuple_Check(version) || PyTuple_GET_SIZE(version) < VERSION_FIELDS ||
        !is_number(ITEM(version, AT_NUMBER), &other))
      return wrong_type("a Version");
    if (other < number) found = ITEM(version, AT_NUMBER), low = at + 1;
    else high = at;
  }
  return found;
}

// Returns these bytes: the value of a proposed put if it has them, else a copy.
static PyObject *value_of(Span bytes, PyObject *proposed) {
  PyObject *put = IS_TUPLE(proposed, Proposed, 2) ? only_put_of(ITEM(proposed, 1)) : NULL;
  Span value;
  bool is_same = put && is_bytes(ITEM(put, 1), &value) && are_equal(value, bytes);
  return is_same ? Py_NewRef(ITEM(put, 1)) : bytes_of(bytes);
}

static PyObject *row_of(Gathered *into, PyObject *change, Py_ssize_t place, PyObject *proposed) {
  Span key;
  Reader framed = {0};
  int64_t number, version, size;
  if (!IS_TUPLE(change, Version, VERSION_FIELDS) || !is_bytes(ITEM(change, AT_KEY), &key) ||
      !is_bytes(ITEM(change, AT_FRAMED), &framed.rest) ||
      !is_number(ITEM(change, AT_NUMBER), &number) ||
      !is_number(ITEM(change, AT_VERSION), &version) ||
      !is_number(ITEM(change, AT_VALUE_SIZE), &size))
    return wrong_type("a Version");
  read_span(&framed, framed.rest.size - (uint64_t)size);
  OWNED previous = Py_XNewRef(previous_of(into->history, ITEM(change, AT_KEY), number));
  OWNED sub = previous ? PyLong_FromSsize_t(place) : NULL;
  OWNED is_tombstone = sub ? PyLong_FromLong(!version) : NULL;
  OWNED value = version ? value_of(framed.rest, proposed) : Py_NewRef(Py_None);
  if (!is_tombstone || !value) return NULL;
  if (version) {
    into->put_count++;
    into->key_bytes += (int64_t)key.size;
    into->value_bytes += (int64_t)framed.rest.size;
  }
  return untracked(PyTuple_Pack(10, ITEM(change, AT_NUMBER), ITEM(change, AT_MOD), sub,
                                ITEM(change, AT_KEY), ITEM(change, AT_CREATE),
                                ITEM(change, AT_VERSION), previous, ITEM(change, AT_LEASE),
                                is_tombstone, value));
}

static int gather(Gathered *into, PyObject *applied, PyObject *proposed) {
  OWNED changes =
      IS_TUPLE(applied, Applied, 3) ? PySequence_Tuple(ITEM(applied, 1)) : wrong_type("an Applied");
  if (!changes) return -1;
  int64_t puts_before = into->put_count;
  for (Py_ssize_t at = 0; at < PyTuple_GET_SIZE(changes); at++) {
    OWNED row = row_of(into, ITEM(changes, at), at, proposed);
    if (!row || PyList_Append(into->rows, row)) return -1;
  }
  into->delete_count += into->put_count - puts_before < PyTuple_GET_SIZE(changes);
  return 0;
}

// (results, history, commands) -> Rows
PyObject *native_rows_of(PyObject *const *args) {
  OWNED results = PyDict_Check(args[1]) ? PySequence_Tuple(args[0]) : wrong_type("a dict");
  OWNED commands = results ? PySequence_Tuple(args[2]) : NULL;
  OWNED rows = commands ? PyList_New(0) : NULL;
  if (!rows) return NULL;
  Gathered all = {.rows = rows, .history = args[1]};
  for (Py_ssize_t at = 0; at < PyTuple_GET_SIZE(results); at++) {
    PyObject *proposed = at < PyTuple_GET_SIZE(commands) ? ITEM(commands, at) : Py_None;
    if (gather(&all, ITEM(results, at), proposed)) return NULL;
  }
  OWNED put_count = PyLong_FromLongLong(all.put_count);
  OWNED key_bytes = PyLong_FromLongLong(all.key_bytes);
  OWNED value_bytes = PyLong_FromLongLong(all.value_bytes);
  OWNED delete_count = PyLong_FromLongLong(all.delete_count);
  return TUPLE(Rows, rows, put_count, key_bytes, value_bytes, delete_count);
}
