// Converts between the usual forms and the classes of `core.model.operations`.
#include "native.h"

static PyObject *range_of(PyObject *key, const Read *read) {
  OWNED range_end = bytes_of(read->range_end);
  OWNED limit = PyLong_FromLongLong(read->limit);
  OWNED revision = PyLong_FromLongLong(read->revision);
  PyObject *serializable = read->is_serializable ? Py_True : Py_False;
  return untracked(TUPLE(Range, key, range_end, limit, revision, py.zero, py.zero, serializable,
                         Py_False, Py_False, py.zero, py.zero, py.zero, py.zero));
}

PyObject *query_of(const Read *read) {
  OWNED key = bytes_of(read->key);
  return range_of(key, read);
}

static PyObject *alone(PyObject *item) { return item ? untracked(PyTuple_Pack(1, item)) : NULL; }

PyObject *command_of(const Write *write) {
  OWNED key = bytes_of(write->key);
  OWNED value = bytes_of(write->value);
  OWNED lease = PyLong_FromLongLong(write->lease);
  OWNED put = untracked(TUPLE(Put, key, value, lease, Py_False, Py_False, Py_False));
  if (!put || !write->is_conditional) return Py_XNewRef(put);
  OWNED result = PyLong_FromLong(EQUAL);
  OWNED target = PyLong_FromLong(MOD);
  OWNED revision = PyLong_FromLongLong(write->mod_revision);
  OWNED compare = untracked(TUPLE(Compare, result, target, key, py.no_bytes, revision));
  OWNED compares = alone(compare);
  OWNED success = alone(put);
  OWNED range = write->reads_on_failure ? range_of(key, &(Read){0}) : NULL;
  OWNED failure = write->reads_on_failure ? alone(range) : Py_NewRef(py.no_items);
  return untracked(TUPLE(Txn, compares, success, failure));
}

// Whether all fields from `first` on are 0, False or b"".
static bool has_defaults(PyObject *tuple, Py_ssize_t first) {
  for (Py_ssize_t at = first; at < PyTuple_GET_SIZE(tuple); at++) {
    PyObject *item = ITEM(tuple, at);
    if (item != py.zero && item != Py_False && item != py.no_bytes) return false;
  }
  return true;
}

static bool is_usual_put(PyObject *put, Write *into) {
  return IS_TUPLE(put, Put, 6) && is_bytes(ITEM(put, 0), &into->key) &&
         is_bytes(ITEM(put, 1), &into->value) && is_number(ITEM(put, 2), &into->lease) &&
         has_defaults(put, 3);
}

// Returns the only item of a tuple, borrowed; None if it has more or fewer.
static PyObject *only_item(PyObject *tuple) {
  return PyTuple_CheckExact(tuple) && PyTuple_GET_SIZE(tuple) == 1 ? ITEM(tuple, 0) : Py_None;
}

static bool is_key_of(const Write *write, PyObject *object) {
  Span key;
  return is_bytes(object, &key) && are_equal(key, write->key);
}

bool is_usual_write(PyObject *command, Write *into) {
  *into = (Write){.is_conditional = IS_TUPLE(command, Txn, 3)};
  if (!into->is_conditional) return is_usual_put(command, into);
  PyObject *compare = only_item(ITEM(command, 0)), *range = only_item(ITEM(command, 2));
  if (!is_usual_put(only_item(ITEM(command, 1)), into)) return false;
  into->reads_on_failure = ITEM(command, 2) != py.no_items;
  if (into->reads_on_failure &&
      !(IS_TUPLE(range, Range, 13) && is_key_of(into, ITEM(range, 0)) && has_defaults(range, 1)))
    return false;
  int64_t result, target;
  return IS_TUPLE(compare, Compare, 5) && is_number(ITEM(compare, 0), &result) && result == EQUAL &&
         is_number(ITEM(compare, 1), &target) && target == MOD &&
         is_key_of(into, ITEM(compare, 2)) && ITEM(compare, 3) == py.no_bytes &&
         is_number(ITEM(compare, 4), &into->mod_revision);
}

// Returns a put, or the only put of a transaction that succeeds, borrowed; NULL for any other
// command. Sets no exception.
PyObject *only_put_of(PyObject *command) {
  PyObject *put = IS_TUPLE(command, Txn, 3) ? only_item(ITEM(command, 1)) : command;
  return IS_TUPLE(put, Put, 6) ? put : NULL;
}

static PyObject *usual_put_of(PyObject *command) {
  Write write;
  if (!is_usual_write(command, &write)) Py_RETURN_NONE;
  PyObject *put = only_put_of(command);
  PyObject *revision = write.is_conditional ? ITEM(only_item(ITEM(command, 0)), 4) : Py_None;
  return untracked(PyTuple_Pack(4, ITEM(put, 0), ITEM(put, 1), ITEM(put, 2), revision));
}

static PyObject *of_proposed(PyObject *proposed) {
  return IS_TUPLE(proposed, Proposed, 2) ? usual_put_of(ITEM(proposed, 1))
                                         : wrong_type("a Proposed");
}

static PyObject *without_user(PyObject *command) {
  return usual_put_of(IS_TUPLE(command, AuthenticatedCommand, 3) ? ITEM(command, 2) : command);
}

static inline PyObject *mapped(PyObject *(*convert)(PyObject *), PyObject *given) {
  OWNED commands = PySequence_Tuple(given);
  OWNED puts = commands ? PyList_New(0) : NULL;
  for (Py_ssize_t at = 0; puts && at < PyTuple_GET_SIZE(commands); at++) {
    OWNED put = convert(ITEM(commands, at));
    if (!put || PyList_Append(puts, put)) return NULL;
  }
  return Py_XNewRef(puts);
}

// (proposed commands) -> list[UsualPut | None]
PyObject *native_usual_puts(PyObject *const *args) { return mapped(of_proposed, args[0]); }

// (commands) -> list[UsualPut | None]
PyObject *native_usual_puts_of(PyObject *const *args) { return mapped(without_user, args[0]); }

static PyObject *applied_put(PyObject *put, PyObject *version) {
  if (!PyTuple_Check(put) || PyTuple_GET_SIZE(put) != 4 || !IS_TUPLE(version, Version, 9))
    return wrong_type("a usual put and its Version");
  OWNED changes = alone(version);
  OWNED answer = untracked(TUPLE(PutAnswer, ITEM(version, 1), Py_None));
  if (ITEM(put, 3) != Py_None) {
    OWNED answers = alone(answer);
    Py_XSETREF(answer, untracked(TUPLE(TxnAnswer, ITEM(version, 1), Py_True, answers)));
  }
  return untracked(TUPLE(Applied, answer, changes, py.no_items));
}

// (puts, versions) -> list[Applied]
PyObject *native_applied_puts(PyObject *const *args) {
  OWNED puts = PySequence_Tuple(args[0]);
  OWNED versions = puts ? PySequence_Tuple(args[1]) : NULL;
  OWNED results = versions ? PyList_New(0) : NULL;
  if (results && PyTuple_GET_SIZE(puts) != PyTuple_GET_SIZE(versions))
    return PyErr_Format(PyExc_ValueError, "expected a version for each put");
  for (Py_ssize_t at = 0; results && at < PyTuple_GET_SIZE(puts); at++) {
    OWNED applied = applied_put(ITEM(puts, at), ITEM(versions, at));
    if (!applied || PyList_Append(results, applied)) return NULL;
  }
  return Py_XNewRef(results);
}
