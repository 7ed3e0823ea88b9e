// Loads objects into the processor's cache, level by level. `core/model/prefetch.py` says why.
#include "native.h"

enum { LEVELS_MAX = 3, TUPLE_ITEMS_MAX = 10, LIST_ITEMS_MAX = 2 };

// Starts to load what lies `hops` pointers away. A list's items are two away, a tuple's one.
static void load(PyObject *object, int64_t hops) {
  if (!hops) {
    // From the header of the collector or of malloc to the end of a Version. A hint cannot fault.
    for (int offset = -16; offset <= 112; offset += 64)
      __builtin_prefetch((const void *)((uintptr_t)object + (uintptr_t)(intptr_t)offset));
  } else if (PyTuple_Check(object)) {
    for (Py_ssize_t at = 0; at < PyTuple_GET_SIZE(object) && at < TUPLE_ITEMS_MAX; at++)
      if (hops == 1) __builtin_prefetch(ITEM(object, at));
      else load(ITEM(object, at), hops - 1);
  } else if (PyList_Check(object)) {
    if (hops == 1) __builtin_prefetch(PySequence_Fast_ITEMS(object));
    for (Py_ssize_t at = 0; hops > 1 && at < PyList_GET_SIZE(object) && at < LIST_ITEMS_MAX; at++)
      load(PyList_GET_ITEM(object, at), hops - 2);
  }
}

// (objects, levels) -> None
PyObject *native_prefetch(PyObject *const *args) {
  int64_t levels;
  if (!PyList_Check(args[0]) || !is_number(args[1], &levels)) Py_RETURN_NONE;
  for (int64_t hops = 0; hops <= levels && hops <= LEVELS_MAX; hops++)
    for (Py_ssize_t at = 0; at < PyList_GET_SIZE(args[0]); at++)
      load(PyList_GET_ITEM(args[0], at), hops);
  Py_RETURN_NONE;
}
