// Replaced versions become deltas, as in `shrink_each` of `core/mvcc/superseded.py`.
#include "native.h"

enum { LINE_BYTES = 64, BASE_LINES = 8 };

int limits_of(PyObject *rule, Limits *into) {
  if (GET_NUMBER(rule, value_bytes_min, &into->value_bytes_min) ||
      GET_NUMBER(rule, percent_max, &into->percent_max))
    return -1;
  return GET_NUMBER(rule, match_bytes, &into->match_bytes);
}

static int number_at(PyObject *version, int field, int64_t *into) {
  if ((is_whole(version) || is_delta(version)) && is_number(ITEM(version, field), into)) return 0;
  wrong_type("a Version");
  return -1;
}

// Returns the wire form of a whole version, or the base of a delta; borrowed.
static PyObject *base_of(PyObject *version) {
  return ITEM(version, is_delta(version) ? AT_BASE : AT_FRAMED);
}

// Finds the version that a change replaced; -1 if it is compacted. It tries the last one first.
static int find_place(PyObject *older, PyObject *change, Py_ssize_t *place) {
  int64_t number, other;
  if (number_at(change, AT_NUMBER, &number)) return -1;
  Py_ssize_t low = 0, high = PyList_GET_SIZE(older);
  for (Py_ssize_t back = 1; low < high; back = back < high ? 2 * back : back) {
    Py_ssize_t middle = (low + high) / 2, at = high - back > middle ? high - back : middle;
    if (number_at(PyList_GET_ITEM(older, at), AT_NUMBER, &other)) return -1;
    if (other < number) low = at + 1;
    else high = at;
  }
  *place = low - 1;
  return 0;
}

static PyObject *against(PyObject *whole, PyObject *key, PyObject *base, const Limits *limits) {
  Span own, other;
  if (to_span(ITEM(whole, AT_FRAMED), &own) || to_span(base, &other)) return NULL;
  int64_t longer = other.size > own.size ? (int64_t)(other.size - own.size) : 0;
  OWNED room = PyLong_FromLongLong((int64_t)own.size * limits->percent_max / 100 - longer);
  OWNED match_bytes = room ? PyLong_FromLongLong(limits->match_bytes) : NULL;
  if (!match_bytes) return NULL;
  OWNED delta = native_delta_of((PyObject *[]){ITEM(whole, AT_FRAMED), base, room, match_bytes});
  if (delta == Py_None) Py_RETURN_NONE;
  return untracked(TUPLE(DeltaVersion, key, ITEM(whole, AT_MOD), ITEM(whole, AT_CREATE),
                         ITEM(whole, AT_VERSION), ITEM(whole, AT_LEASE), ITEM(whole, AT_NUMBER),
                         Py_None, ITEM(whole, AT_VALUE_SIZE), base, delta));
}

static PyObject *as_delta(PyObject *older, Py_ssize_t place, PyObject *successor,
                          const Limits *limits) {
  OWNED whole = Py_NewRef(PyList_GET_ITEM(older, place));
  OWNED before = place ? Py_NewRef(PyList_GET_ITEM(older, place - 1)) : NULL;
  int64_t version = 0;
  if (before && number_at(before, AT_VERSION, &version)) return NULL;
  if (version) {
    if (base_of(before) == ITEM(whole, AT_FRAMED)) return Py_NewRef(whole);
    OWNED found = against(whole, ITEM(before, AT_KEY), base_of(before), limits);
    if (found != Py_None) return Py_XNewRef(found);
  }
  if (number_at(successor, AT_VERSION, &version)) return NULL;
  if (!version) Py_RETURN_NONE;
  return against(whole, ITEM(successor, AT_KEY), ITEM(successor, AT_FRAMED), limits);
}

// Like its twin, but None stands for the whole version, which therefore needs no hash yet.
PyObject *smallest(PyObject *whole, PyObject *before, const Limits *limits) {
  int64_t earlier, version, size;
  if (before == Py_None) Py_RETURN_NONE;
  if (number_at(before, AT_VERSION, &earlier) || number_at(whole, AT_VERSION, &version) ||
      number_at(whole, AT_VALUE_SIZE, &size))
    return NULL;
  if (!earlier || !version || size < limits->value_bytes_min) Py_RETURN_NONE;
  return against(whole, ITEM(before, AT_KEY), base_of(before), limits);
}

// A hint cannot fault, whatever its address.
static void fetch_lines(const void *start, size_t lines) {
  for (size_t at = 0; at < lines; at++)
    __builtin_prefetch((const void *)((uintptr_t)start + at * LINE_BYTES));
}

// Starts to load the beginning of a version's base; the processor follows from there.
void fetch_base(PyObject *version) {
  if (is_whole(version) || is_delta(version)) fetch_lines(base_of(version), BASE_LINES);
}

// Starts to load the last versions of a history: 0 their pointers, 1 themselves, 2 their fields.
static void fetch_ahead(PyObject *histories, Py_ssize_t at, int level) {
  if (at >= PyTuple_GET_SIZE(histories) || !PyList_Check(ITEM(histories, at))) return;
  PyObject *older = ITEM(histories, at);
  Py_ssize_t count = PyList_GET_SIZE(older);
  for (Py_ssize_t place = count > 4 ? count - 4 : 0; place < count; place++) {
    PyObject *const *slot = &PySequence_Fast_ITEMS(older)[place];
    if (level < 2) {
      fetch_lines(level ? (void *)*slot : slot, level ? 2 : 1);
    } else if (is_whole(*slot) || is_delta(*slot)) {
      fetch_lines(ITEM(*slot, AT_NUMBER), 1);
      fetch_lines(base_of(*slot), 2);
    }
  }
}

// (changes, histories, bytes_max, rule) -> (smaller versions, changes taken, bytes seen, saved)
PyObject *native_shrink_each(PyObject *const *args) {
  int64_t bytes_max, seen = 0, saved = 0;
  Limits limits;
  if (to_number(args[2], &bytes_max) || limits_of(args[3], &limits)) return NULL;
  OWNED changes = PySequence_Tuple(args[0]);
  OWNED histories = changes ? PySequence_Tuple(args[1]) : NULL;
  OWNED made = histories ? PyList_New(0) : NULL;
  if (!made) return NULL;
  if (PyTuple_GET_SIZE(changes) != PyTuple_GET_SIZE(histories))
    return wrong_type("a history for each change");
  Py_ssize_t taken = 0;
  while (taken < PyTuple_GET_SIZE(changes)) {
    for (int level = 0; level < 3; level++) fetch_ahead(histories, taken + 3 - level, level);
    PyObject *change = ITEM(changes, taken), *older = ITEM(histories, taken);
    taken++;
    if (older == Py_None) continue;
    if (!PyList_Check(older)) return wrong_type("a list of versions");
    Py_ssize_t place;
    int64_t size = 0;
    if (find_place(older, change, &place) ||
        (place >= 0 && number_at(PyList_GET_ITEM(older, place), AT_VALUE_SIZE, &size)))
      return NULL;
    if (place < 0 || size < limits.value_bytes_min) continue;
    if (is_delta(PyList_GET_ITEM(older, place)) || is_delta(change)) continue;
    OWNED smaller = as_delta(older, place, change, &limits);
    if (!smaller) return NULL;
    if (smaller != Py_None) {
      if (PyList_Append(made, smaller) || PyList_SetItem(older, place, Py_NewRef(smaller)))
        return NULL;
      saved += size;
    }
    if ((seen += size) >= bytes_max) break;
  }
  return Py_BuildValue("OnLL", made, taken, (long long)seen, (long long)saved);
}
