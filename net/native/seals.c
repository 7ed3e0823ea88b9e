// The checksums that cksumvfs gives the pages of a store, as in `net/store/pages.py`.
#include "native.h"

enum { WORD_BYTES = 4, SEAL_BYTES = 2 * WORD_BYTES };

static uint32_t read_word(Reader *reader) {
  Span span = read_span(reader, WORD_BYTES);
  if (!span.size) return 0;
  const uint8_t *at = span.start;
  return at[0] | (uint32_t)at[1] << 8 | (uint32_t)at[2] << 16 | (uint32_t)at[3] << 24;
}

static void write_sealed(Writer *writer, Span content) {
  uint32_t first = 0, second = 0;
  for (Reader reader = reader_of(content); reader.rest.size >= SEAL_BYTES;) {
    first += read_word(&reader) + second;
    second += read_word(&reader) + first;
  }
  write_span(writer, content);
  write_fixed(writer, WORD_BYTES, __builtin_bswap32(first));
  write_fixed(writer, WORD_BYTES, __builtin_bswap32(second));
}

// (data) -> bytes
PyObject *native_sealed(PyObject *const *args) {
  const size_t page_bytes = (size_t)py.PAGE_SIZE;
  Span data;
  if (!is_bytes(args[0], &data) || data.size % page_bytes)
    return PyObject_Vectorcall(py.sealed, args, 1, NULL);
  Writer writer;
  OWNED pages = begin_bytes(data.size, &writer);
  for (Reader reader = reader_of(data); pages && reader.rest.size;) {
    write_sealed(&writer, read_span(&reader, page_bytes - SEAL_BYTES));
    read_span(&reader, SEAL_BYTES);
  }
  return finished(pages, &writer);
}
