// Hashes and sizes of many versions, as in `core/mvcc/totals.py`.
#include "native.h"

// (versions, chain_hash) -> Totals
PyObject *native_totals_of(PyObject *const *args) {
  uint64_t sum = 0, chain, factor;
  if (to_unsigned(args[1], &chain) || to_unsigned(py.CHAIN_FACTOR, &factor)) return NULL;
  OWNED versions = PySequence_Tuple(args[0]);
  OWNED sizes = versions ? PyList_New(0) : NULL;
  if (!sizes) return NULL;
  for (Py_ssize_t at = 0; at < PyTuple_GET_SIZE(versions); at++) {
    PyObject *version = ITEM(versions, at);
    size_t size = 0;
    if (version != Py_None) {
      Span framed;
      uint64_t row_hash;
      if (!IS_TUPLE(version, Version, VERSION_FIELDS)) return wrong_type("a Version");
      if (to_span(ITEM(version, AT_FRAMED), &framed) ||
          to_unsigned(ITEM(version, AT_ROW_HASH), &row_hash))
        return NULL;
      sum += row_hash;
      chain = chain * factor + row_hash;
      size = framed.size + (size_t)py.VERSION_COST_BYTES;
    }
    OWNED boxed = size_of(size);
    if (!boxed || PyList_Append(sizes, boxed)) return NULL;
  }
  OWNED hash_sum = PyLong_FromUnsignedLongLong(sum);
  OWNED chain_hash = hash_sum ? PyLong_FromUnsignedLongLong(chain) : NULL;
  return TUPLE(Totals, hash_sum, chain_hash, sizes);
}

static int measure(PyObject *version, size_t *size) {
  Span framed, base;
  if (is_whole(version)) {
    if (to_span(ITEM(version, AT_FRAMED), &framed)) return -1;
    *size = framed.size;
    return 0;
  }
  if (is_delta(version) && is_bytes(ITEM(version, AT_DELTA), &framed) &&
      is_bytes(ITEM(version, AT_BASE), &base) && measure_restored(framed, base, size))
    return 0;
  wrong_type("a Version");
  return -1;
}

// (versions) -> list[int]
PyObject *native_sizes_of(PyObject *const *args) {
  OWNED versions = PySequence_Tuple(args[0]);
  OWNED sizes = versions ? PyList_New(0) : NULL;
  for (Py_ssize_t at = 0; sizes && at < PyTuple_GET_SIZE(versions); at++) {
    PyObject *version = ITEM(versions, at);
    size_t size = 0;
    if (version != Py_None && measure(version, &size)) return NULL;
    OWNED boxed = size_of(version == Py_None ? 0 : size + (size_t)py.VERSION_COST_BYTES);
    if (!boxed || PyList_Append(sizes, boxed)) return NULL;
  }
  return Py_XNewRef(sizes);
}
