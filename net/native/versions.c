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

// The columns of `core.mvcc.row_versions.Row`.
enum { NUMBER, MAIN, SUB, KEY, CREATE, VERSION, PREVIOUS, LEASE, IS_TOMBSTONE, VALUE, COLUMNS };

// A row on its way to a Version.
typedef struct {
  PyObject *put[7];  // The arguments of `put_version`, borrowed; NULL for a tombstone.
  Record record;
  PyObject *delta;  // Owned; NULL for a whole version.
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

// The wire form of a row that becomes a delta is never hashed, and the next row reuses its memory.
static int try_delta(Loaded *row, PyObject *before, const Limits *limits) {
  if (!row->put[0] || before == Py_None) return 0;
  OWNED whole = row->record.framed ? unhashed(&row->record, row->put)
                                   : end_record(&row->record, row->put);
  OWNED delta = whole ? smallest(whole, before, limits) : NULL;
  if (!delta) return -1;
  if (delta != Py_None) {
    row->delta = Py_NewRef(delta);
    Py_CLEAR(row->record.framed);
  }
  return 0;
}

// Other threads run while whole versions are copied and hashed. Without `earlier` all are whole.
static PyObject *load_rows(Loaded *all, PyObject *rows, PyObject *earlier, const Limits *limits) {
  Py_ssize_t count = PyTuple_GET_SIZE(rows);
  for (Py_ssize_t at = 0; at < count; at++) {
    if (earlier && at + 1 < count) fetch_base(ITEM(earlier, at + 1));
    if (begin_row(&all[at], ITEM(rows, at)) ||
        (earlier && try_delta(&all[at], ITEM(earlier, at), limits)))
      return NULL;
  }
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
    Loaded *each = &all[at];
    OWNED version = each->delta    ? Py_NewRef(each->delta)
                    : each->put[0] ? end_record(&each->record, each->put)
                                   : tombstone(ITEM(row, KEY), ITEM(row, MAIN), ITEM(row, NUMBER));
    if (!version || PyList_Append(made, version)) return NULL;
  }
  return Py_XNewRef(made);
}

static PyObject *versions_of(PyObject *rows, PyObject *earlier, const Limits *limits) {
  Loaded *all = PyMem_Calloc((size_t)PyTuple_GET_SIZE(rows), sizeof *all);
  if (!all) return PyErr_NoMemory();
  PyObject *made = load_rows(all, rows, earlier, limits);
  for (Py_ssize_t at = 0; at < PyTuple_GET_SIZE(rows); at++) {
    Py_XDECREF(all[at].record.framed);
    Py_XDECREF(all[at].delta);
  }
  PyMem_Free(all);
  return made;
}

// (rows) -> list[Version]
PyObject *native_versions_of(PyObject *const *args) {
  OWNED rows = PySequence_Tuple(args[0]);
  return rows ? versions_of(rows, NULL, NULL) : NULL;
}

// (rows, earlier, rule) -> list[Version]
PyObject *native_smallest_of(PyObject *const *args) {
  Limits limits;
  OWNED rows = limits_of(args[2], &limits) ? NULL : PySequence_Tuple(args[0]);
  OWNED earlier = rows ? PySequence_Tuple(args[1]) : NULL;
  if (!earlier) return NULL;
  if (PyTuple_GET_SIZE(rows) != PyTuple_GET_SIZE(earlier))
    return wrong_type("an earlier version or None for each row");
  return versions_of(rows, earlier, &limits);
}
