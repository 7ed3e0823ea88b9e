// Delta encoding of superseded versions. `core/mvcc/delta.py` describes format and search.
#include "native.h"

enum { STEPS_MAX = 32, STEP_BYTES = 10, DELTA_BYTES_MAX = 0xFFFF };

typedef struct {
  Span new_bytes;
  size_t start, end;
} Step;

// `whole[start:end]` of Python.
static inline Span slice(Span whole, size_t start, size_t end) {
  if (end > whole.size) end = whole.size;
  if (start > end) start = end;
  Reader reader = reader_of(whole);
  read_span(&reader, start);
  return read_span(&reader, end - start);
}

// `whole.find(part, start, end)` of Python.
static int64_t find(Span whole, Span part, size_t start, size_t end) {
  int64_t offset = offset_of(part, slice(whole, start, end));
  return offset < 0 ? -1 : (int64_t)start + offset;
}

static void write_delta(Writer *writer, const Step *steps, size_t count, Span end) {
  write_fixed(writer, 1, count);
  for (size_t at = 0; at < count; at++) {
    write_fixed(writer, 2, steps[at].new_bytes.size);
    write_fixed(writer, 4, steps[at].start);
    write_fixed(writer, 4, steps[at].end);
  }
  for (size_t at = 0; at < count; at++) write_span(writer, steps[at].new_bytes);
  write_span(writer, end);
}

// (target, base, bytes_max, match_bytes) -> bytes | None
PyObject *native_delta_of(PyObject *const *args) {
  Span target, base;
  int64_t room, match_bytes;
  if (!is_bytes(args[0], &target) || !is_bytes(args[1], &base) || base.size > INT32_MAX ||
      !is_number(args[2], &room) || room < 1 || !is_number(args[3], &match_bytes) ||
      match_bytes < 1 || match_bytes > DELTA_BYTES_MAX)
    return PyObject_Vectorcall(py.delta_of, args, 4, NULL);
  room = (room < DELTA_BYTES_MAX ? room : DELTA_BYTES_MAX) - 1;
  Step steps[STEPS_MAX];
  size_t match = (size_t)match_bytes, count = 0, done = 0, missed = 0, expected = 0, at;
  while ((at = done + missed) + match <= target.size && count < STEPS_MAX) {
    if ((int64_t)missed > room) Py_RETURN_NONE;
    Span wanted = slice(target, at, at + match);
    size_t reach = 64 + 16 * missed, back = expected > reach ? expected - reach : 0;
    int64_t start = find(base, wanted, expected, expected + reach + match);
    if (start < 0) start = find(base, wanted, back, expected + match);
    if (start < 0) {
      missed += 4 + missed / 2;
      continue;
    }
    size_t size = common_bytes(slice(target, at, SIZE_MAX), slice(base, (size_t)start, SIZE_MAX));
    expected = (size_t)start + size;
    steps[count++] = (Step){slice(target, done, at), (size_t)start, expected};
    room -= STEP_BYTES + (int64_t)missed;
    done = at + size;
    missed = 0;
  }
  Span end = slice(target, done, SIZE_MAX);
  if ((int64_t)end.size > room) Py_RETURN_NONE;
  Writer writer = counter();
  write_delta(&writer, steps, count, end);
  OWNED bytes = begin_bytes(writer.size, &writer);
  write_delta(&writer, steps, count, end);
  return finished(bytes, &writer);
}

// Returns whether the delta is complete.
static bool write_restored(Writer *writer, Span delta, Span base) {
  Reader news = reader_of(delta);
  Reader steps = reader_of(read_span(&news, read_fixed(&news, 1) * STEP_BYTES));
  while (steps.rest.size) {
    write_span(writer, read_span(&news, read_fixed(&steps, 2)));
    size_t start = (size_t)read_fixed(&steps, 4);
    write_span(writer, slice(base, start, (size_t)read_fixed(&steps, 4)));
  }
  write_span(writer, news.rest);
  return !news.failed;
}

bool measure_restored(Span delta, Span base, size_t *size) {
  Writer writer = counter();
  bool is_complete = write_restored(&writer, delta, base);
  *size = writer.size;
  return is_complete;
}

// (delta, base) -> bytes
PyObject *native_restored(PyObject *const *args) {
  Span delta, base;
  size_t size;
  if (!is_bytes(args[0], &delta) || !is_bytes(args[1], &base) ||
      !measure_restored(delta, base, &size))
    return PyObject_Vectorcall(py.restored, args, 2, NULL);
  Writer writer;
  OWNED bytes = begin_bytes(size, &writer);
  write_restored(&writer, delta, base);
  return finished(bytes, &writer);
}
