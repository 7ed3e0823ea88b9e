// SHA-1 (FIPS 180-4) of sixteen rows at a time, one in each 32-bit lane of AVX-512.
//
// The rounds of one hash depend on each other, so one row cannot use wide registers; many rows can.
#include "native.h"

#if defined(__x86_64__) && defined(__GNUC__)
#include <immintrin.h>

#define WIDE __attribute__((target("avx512f,avx512bw")))

enum { LANES = 16, BLOCK_BYTES = 64, WORDS = 16, STATE_WORDS = 5, LENGTH_BYTES = 8 };

typedef uint32_t Words __attribute__((vector_size(4 * LANES)));

// One row on its way through a lane: its whole blocks, then one or two with its end and padding.
typedef struct {
  uint64_t *hash;  // NULL while the lane is idle.
  Reader body, end;
  uint8_t padded[2 * BLOCK_BYTES];
} Lane;

static void begin_lane(Lane *lane, Span row, uint64_t *hash) {
  Reader rest = reader_of(row);
  lane->hash = hash;
  lane->body = reader_of(read_span(&rest, row.size - row.size % BLOCK_BYTES));
  size_t size = rest.rest.size + LENGTH_BYTES < BLOCK_BYTES ? BLOCK_BYTES : 2 * BLOCK_BYTES;
  memset(lane->padded, 0, sizeof lane->padded);
  Writer writer = writer_of(lane->padded, size);
  write_span(&writer, rest.rest);
  write_byte(&writer, 0x80);
  writer.size = size - LENGTH_BYTES;
  write_fixed(&writer, LENGTH_BYTES, 8 * (uint64_t)row.size);
  lane->end = reader_of((Span){lane->padded, size});
}

// An idle lane hashes any bytes; nothing reads its result.
static inline const uint8_t *next_block(Lane *lane) {
  if (!lane->hash) return lane->padded;
  return read_span(lane->body.rest.size ? &lane->body : &lane->end, BLOCK_BYTES).start;
}

// Reads a block of each lane, so that `words[n]` has the big-endian word n of all lanes.
WIDE static inline void read_blocks(Words *words, Lane *lanes) {
  const __m512i reversed = _mm512_set4_epi32(0x0C0D0E0F, 0x08090A0B, 0x04050607, 0x00010203);
  const Words low = {0, 16, 1, 17, 2, 18, 3, 19, 4, 20, 5, 21, 6, 22, 7, 23}, high = low + 8;
  __m512i rows[LANES], mixed[LANES];
#pragma GCC unroll 16
  for (int at = 0; at < LANES; at++)
    rows[at] = _mm512_shuffle_epi8(_mm512_loadu_si512(next_block(&lanes[at])), reversed);
  // Interleaving the two halves four times transposes the matrix.
#pragma GCC unroll 4
  for (int pass = 0; pass < 4; pass++) {
#pragma GCC unroll 8
    for (int at = 0; at < LANES / 2; at++) {
      mixed[2 * at] = _mm512_permutex2var_epi32(rows[at], (__m512i)low, rows[at + LANES / 2]);
      mixed[2 * at + 1] = _mm512_permutex2var_epi32(rows[at], (__m512i)high, rows[at + LANES / 2]);
    }
#pragma GCC unroll 16
    for (int at = 0; at < LANES; at++) rows[at] = mixed[at];
  }
#pragma GCC unroll 16
  for (int at = 0; at < WORDS; at++) words[at] = (Words)rows[at];
}

#define ROTATED(words, bits) ((Words)_mm512_rol_epi32((__m512i)(words), bits))
// A function of three bits, by its truth table.
#define LOGIC(table, x, y, z) \
  ((Words)_mm512_ternarylogic_epi32((__m512i)(x), (__m512i)(y), (__m512i)(z), table))
enum { CHOICE = 0xCA, PARITY = 0x96, MAJORITY = 0xE8 };

WIDE static inline void compress(Words *state, Lane *lanes) {
  Words w[WORDS];
  read_blocks(w, lanes);
  Words a = state[0], b = state[1], c = state[2], d = state[3], e = state[4];
#pragma GCC unroll 80
  for (int t = 0; t < 80; t++) {
    if (t >= WORDS) {
      Words three = LOGIC(PARITY, w[t % WORDS], w[(t - 14) % WORDS], w[(t - 8) % WORDS]);
      w[t % WORDS] = ROTATED(three ^ w[(t - 3) % WORDS], 1);
    }
    Words f = t < 20   ? LOGIC(CHOICE, b, c, d) + 0x5A827999u
              : t < 40 ? LOGIC(PARITY, b, c, d) + 0x6ED9EBA1u
              : t < 60 ? LOGIC(MAJORITY, b, c, d) + 0x8F1BBCDCu
                       : LOGIC(PARITY, b, c, d) + 0xCA62C1D6u;
    Words next = ROTATED(a, 5) + f + e + w[t % WORDS];
    e = d, d = c, c = ROTATED(b, 30), b = a, a = next;
  }
  state[0] += a, state[1] += b, state[2] += c, state[3] += d, state[4] += e;
}

WIDE static void hash_all(const Span *rows, uint64_t *hashes, size_t count) {
  static const uint32_t initial[STATE_WORDS] = {0x67452301, 0xEFCDAB89, 0x98BADCFE, 0x10325476,
                                                0xC3D2E1F0};
  Lane lanes[LANES] = {0};
  Words state[STATE_WORDS] = {0};
  for (size_t begun = 0;;) {
    size_t blocks = SIZE_MAX;  // Until the first lane ends.
    for (int at = 0; at < LANES; at++) {
      Lane *lane = &lanes[at];
      if (lane->hash && !lane->end.rest.size) {
        *lane->hash = (uint64_t)state[0][at] << 32 | state[1][at];
        lane->hash = NULL;
      }
      if (!lane->hash && begun < count) {
        begin_lane(lane, rows[begun], &hashes[begun]);
        begun++;
        for (int word = 0; word < STATE_WORDS; word++) state[word][at] = initial[word];
      }
      size_t left = (lane->body.rest.size + lane->end.rest.size) / BLOCK_BYTES;
      if (lane->hash && left < blocks) blocks = left;
    }
    if (blocks == SIZE_MAX) return;
    while (blocks--) compress(state, lanes);
  }
}

bool hash_in_lanes(const Span *rows, uint64_t *hashes, size_t count) {
  size_t total = 0, longest = 0;
  for (size_t at = 0; at < count; at++) {
    total += rows[at].size;
    if (rows[at].size > longest) longest = rows[at].size;
  }
  // With most lanes idle, one row after the other is faster.
  if (total < LANES / 4 * longest || !__builtin_cpu_supports("avx512bw")) return false;
  hash_all(rows, hashes, count);
  return true;
}

#else

bool hash_in_lanes(const Span *rows, uint64_t *hashes, size_t count) {
  (void)rows, (void)hashes, (void)count;
  return false;
}

#endif
