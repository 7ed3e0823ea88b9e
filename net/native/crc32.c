// CRC-32 by carry-less multiplication. `core/model/crc32c.py` explains folding. Processors without
// PCLMULQDQ leave all to zlib.
#include "native.h"

#if defined(__x86_64__)
#include <immintrin.h>

#define CARRYLESS __attribute__((target("pclmul")))
enum { LANE_BYTES = 16, LANES = 4, UNLOCKED_BYTES_MIN = 1 << 20 };
static const uint32_t POLYNOMIAL = 0xEDB88320;  // Bit-reversed: the highest bit is x**0.

// Made at the first use, under the interpreter's lock. A fold over d bits multiplies the halves of
// a lane by x**(d + 32) and x**(d - 32).
static uint32_t table[256];
static __m128i over_one_lane, over_all_lanes;

static uint32_t shifted(uint32_t remainder, int bits) {
  while (bits--) remainder = remainder >> 1 ^ (remainder & 1 ? POLYNOMIAL : 0);
  return remainder;
}

static __m128i factors(int bits) {
  // Doubled, because the product of two reversed numbers lies one bit too low.
  return _mm_set_epi64x((int64_t)shifted(1u << 31, bits - 32) << 1,
                        (int64_t)shifted(1u << 31, bits + 32) << 1);
}

static void prepare(void) {
  over_one_lane = factors(8 * LANE_BYTES);
  over_all_lanes = factors(8 * LANE_BYTES * LANES);
  for (uint32_t byte = 0; byte < 256; byte++) table[byte] = shifted(byte, 8);
}

static uint32_t by_table(uint32_t remainder, Span bytes) {
  for (size_t at = 0; at < bytes.size; at++)
    remainder = remainder >> 8 ^ table[(uint8_t)remainder ^ bytes.start[at]];
  return remainder;
}

static inline __m128i lane_at(Span bytes, int lane) {
  return _mm_loadu_si128((const __m128i *)bytes.start + lane);
}

CARRYLESS static inline __m128i folded(__m128i front, __m128i by, __m128i onto) {
  return _mm_clmulepi64_si128(front, by, 0x00) ^ _mm_clmulepi64_si128(front, by, 0x11) ^ onto;
}

CARRYLESS static uint32_t remainder_of(uint32_t remainder, Span bytes) {
  if (bytes.size < LANES * LANE_BYTES) return by_table(remainder, bytes);
  Reader reader = reader_of(bytes);
  Span block = read_span(&reader, LANES * LANE_BYTES);
  __m128i a = lane_at(block, 0) ^ _mm_cvtsi32_si128((int)remainder), b = lane_at(block, 1);
  __m128i c = lane_at(block, 2), d = lane_at(block, 3);
  while (reader.rest.size >= LANES * LANE_BYTES) {
    block = read_span(&reader, LANES * LANE_BYTES);
    a = folded(a, over_all_lanes, lane_at(block, 0));
    b = folded(b, over_all_lanes, lane_at(block, 1));
    c = folded(c, over_all_lanes, lane_at(block, 2));
    d = folded(d, over_all_lanes, lane_at(block, 3));
  }
  __m128i last = folded(folded(folded(a, over_one_lane, b), over_one_lane, c), over_one_lane, d);
  while (reader.rest.size >= LANE_BYTES)
    last = folded(last, over_one_lane, lane_at(read_span(&reader, LANE_BYTES), 0));
  return by_table(by_table(0, (Span){(const uint8_t *)&last, LANE_BYTES}), reader.rest);
}

static Took take_crc32(PyObject *data, PyObject *before, uint32_t *crc) {
  int64_t number;
  Py_buffer view;
  if (!__builtin_cpu_supports("pclmul") || !is_number(before, &number)) return LEFT;
  if (PyObject_GetBuffer(data, &view, PyBUF_SIMPLE)) return FAILED;
  if (!table[1]) prepare();
  PyThreadState *unlocked = view.len >= UNLOCKED_BYTES_MIN ? PyEval_SaveThread() : NULL;
  *crc = ~remainder_of(~(uint32_t)number, (Span){view.buf, (size_t)view.len});
  if (unlocked) PyEval_RestoreThread(unlocked);
  PyBuffer_Release(&view);
  return TAKEN;
}
#endif

// (data, before) -> int
PyObject *native_crc32_of(PyObject *const *args) {
#if defined(__x86_64__)
  uint32_t crc = 0;
  Took took = take_crc32(args[0], args[1], &crc);
  if (took != LEFT) return took == TAKEN ? PyLong_FromUnsignedLong(crc) : NULL;
#endif
  return PyObject_Vectorcall(py.crc32_of, args, 2, NULL);
}
