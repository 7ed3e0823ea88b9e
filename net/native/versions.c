// Many versions at once: of the rows at a start, and of the keys that one command deletes.
#include "native.h"

static PyObject *tombstone(PyObject *key, PyObject *mod, PyObject *number) {
  Span name;
  int64_t revision;
  if (!number || to_span(key, &name) || to_number(mod, &revision)) return NULL;
  size_t size = field_size(name.size) + name.size + field_size((uint64_t)revision);
  Writer writer;
  OWNED bytes = begin_bytes(field_size(size) + size, &writer);
  write_field(&writer, DELIMITED(2), size);
  write_field(&writer, DELIMITED(1), name.size);
  write_span(&writer, name);
  write_field(&writer, VARINT(3), (uint64_t)revision);
  OWNED framed = finished(bytes, &writer);
  OWNED row_hash = row_hash_of(framed);
  return untracked(
      TUPLE(Version, key, mod, py.zero, py.zero, py.zero, number, framed, py.zero, row_hash));
}

// (keys, mod, first_number) -> list[Version]
PyObject *native_tombstones(PyObject *const *args) {
  int64_t first;
  OWNED keys = to_number(args[2], &first) ? NULL : PySequence_Tuple(args[0]);
  OWNED made = keys ? PyList_New(0) : NULL;
  for (Py_ssize_t at = 0; made && at < PyTuple_GET_SIZE(keys); at++) {
    OWNED number = PyLong_FromUnsignedLongLong((uint64_t)first + (uint64_t)at);
    OWNED version = tombstone(ITEM(keys, at), args[1], number);
    if (!version || PyList_Append(made, version)) return NULL;
  }
  return Py_XNewRef(made);
}

// The columns of `core.mvcc.loading.Row`.
enum { NUMBER, MAIN, SUB, KEY, CREATE, VERSION, PREVIOUS, LEASE, IS_TOMBSTONE, VALUE, COLUMNS };

// A row on its way to a Version.
typedef struct {
  PyObject *put[7];  // The arguments of `put_version`, borrowed; NULL for a tombstone.
  Record record;
} Loaded;

static int begin_row(Loaded *into, PyObject *row) {
  if (!PyTuple_Check(row) || PyTuple_GET_SIZE(row) != COLUMNS) {
    wrong_type("a change row");
    return -1;
  }
  PyObject *mod = ITEM(row, MAIN), *value = ITEM(row, VALUE);
  int is_tombstone = PyObject_IsTrue(ITEM(row, IS_TOMBSTONE));
  if (is_tombstone) return is_tombstone < 0 ? -1 : 0;
  // One object for both revisions saves 32 bytes a key.
  int is_first = PyObject_RichCompareBool(mod, ITEM(row, CREATE), Py_EQ);
  if (is_first < 0) return -1;
  *into = (Loaded){.put = {ITEM(row, KEY), value == Py_None ? py.no_bytes : value, mod,
                           is_first ? mod : ITEM(row, CREATE), ITEM(row, VERSION), ITEM(row, LEASE),
                           ITEM(row, NUMBER)}};
  return begin_record(&into->record, into->put) == FAILED ? -1 : 0;
}

// Other threads run while the values are copied and hashed.
static PyObject *load_rows(Loaded *all, PyObject *rows) {
  Py_ssize_t count = PyTuple_GET_SIZE(rows);
  for (Py_ssize_t at = 0; at < count; at++)
    if (begin_row(&all[at], ITEM(rows, at))) return NULL;
  PyThreadState *state = PyEval_SaveThread();
  for (Py_ssize_t at = 0; at < count;) {
    Record *group[RECORDS_MAX];
    size_t size = 0;
    for (; at < count && size < RECORDS_MAX; at++)
      if (all[at].record.framed) group[size++] = &all[at].record;
    fill_records(group, size);
  }
  PyEval_RestoreThread(state);
  OWNED made = PyList_New(0);
  for (Py_ssize_t at = 0; made && at < count; at++) {
    PyObject *row = ITEM(rows, at);
    OWNED version = all[at].put[0] ? end_record(&all[at].record, all[at].put)
                                   : tombstone(ITEM(row, KEY), ITEM(row, MAIN), ITEM(row, NUMBER));
    if (!version || PyList_Append(made, version)) return NULL;
  }
  return Py_XNewRef(made);
}

// (rows) -> list[Version]
PyObject *native_versions_of(PyObject *const *args) {
  OWNED rows = PySequence_Tuple(args[0]);
  if (!rows) return NULL;
  Loaded *all = PyMem_Calloc((size_t)PyTuple_GET_SIZE(rows), sizeof *all);
  if (!all) return PyErr_NoMemory();
  PyObject *made = load_rows(all, rows);
  for (Py_ssize_t at = 0; at < PyTuple_GET_SIZE(rows); at++) Py_XDECREF(all[at].record.framed);
  PyMem_Free(all);
  return made;
}
