// Parses the usual requests: known fields, each once and in order, numbers in their shortest form,
// keys not empty. Such a message means the same to every protobuf parser, and passes
// `core.model.checks`.
#include "native.h"

static Span field(Reader *reader, uint8_t number) {
  expect_fixed(reader, 1, DELIMITED(number));
  return read_delimited(reader);
}

static Span optional_field(Reader *reader, uint8_t number) {
  return skip_byte(reader, DELIMITED(number)) ? read_delimited(reader) : read_span(reader, 0);
}

static int64_t optional_number(Reader *reader, uint8_t number) {
  return skip_byte(reader, VARINT(number)) ? read_varint(reader) : 0;
}

// Returns the only field of a message; an empty span if the message has another form.
static Span only_field(Span message, uint8_t number) {
  Reader reader = reader_of(message);
  Span found = field(&reader, number);
  return is_done(&reader) ? found : read_span(&reader, 0);
}

bool parse_put(Span message, Write *into) {
  Reader reader = reader_of(message);
  *into = (Write){.key = field(&reader, 1)};
  into->value = optional_field(&reader, 2);
  into->lease = optional_number(&reader, 3);
  return is_done(&reader) && into->key.size;
}

bool parse_txn(Span message, Write *into) {
  Reader reader = reader_of(message);
  Reader compare = reader_of(field(&reader, 1));
  if (!parse_put(only_field(field(&reader, 2), 2), into)) return false;
  if (optional_number(&compare, 2) != MOD) return false;
  if (!are_equal(field(&compare, 3), into->key)) return false;
  expect_fixed(&compare, 1, VARINT(6));
  into->mod_revision = read_varint(&compare);
  into->is_conditional = true;
  into->reads_on_failure = reader.rest.size;
  if (into->reads_on_failure) {
    Span range = only_field(field(&reader, 3), 1);
    if (!are_equal(only_field(range, 1), into->key)) return false;
  }
  return is_done(&reader) && is_done(&compare);
}

bool parse_range(Span message, Read *into) {
  Reader reader = reader_of(message);
  into->key = field(&reader, 1);
  into->range_end = optional_field(&reader, 2);
  into->limit = optional_number(&reader, 3);
  into->revision = optional_number(&reader, 4);
  into->is_serializable = optional_number(&reader, 7);
  return is_done(&reader) && into->key.size;
}

// `grpc-timeout`: up to eight digits and a unit.
enum { TIMEOUT_BYTES_MAX = 9 };

// The Huffman codes of its symbols (RFC 7541, appendix B).
static const struct {
  uint8_t symbol, code, bits;
} CODES[] = {
    {'0', 0x00, 5}, {'1', 0x01, 5}, {'2', 0x02, 5}, {'9', 0x1F, 6}, {'3', 0x19, 6}, {'4', 0x1A, 6},
    {'5', 0x1B, 6}, {'6', 0x1C, 6}, {'7', 0x1D, 6}, {'8', 0x1E, 6}, {'u', 0x2D, 6}, {'m', 0x29, 6},
    {'n', 0x2A, 6}, {'S', 0x6E, 7}, {'M', 0x68, 7}, {'H', 0x63, 7},
};
enum { CODE_COUNT = sizeof CODES / sizeof *CODES, CODED_BYTES_MAX = 7 };

// For each seven bits: one more than the place of the code that they begin with; 0 for none.
static uint8_t code_places[128];

__attribute__((constructor)) static void place_codes(void) {
  for (unsigned next = 0; next < sizeof code_places; next++)
    for (uint8_t at = 0; at < CODE_COUNT; at++)
      if (next >> (7 - CODES[at].bits) == CODES[at].code) code_places[next] = at + 1;
}

static bool decode_huffman(Span coded, Writer *text) {
  if (coded.size > CODED_BYTES_MAX) return false;
  Reader reader = reader_of(coded);
  uint64_t rest = read_fixed(&reader, coded.size);
  size_t bits = 8 * coded.size;
  for (int at; (at = code_places[rest << 7 >> bits & 127] - 1) >= 0 && CODES[at].bits <= bits;) {
    write_byte(text, CODES[at].symbol);
    bits -= CODES[at].bits;
    rest &= (1ULL << bits) - 1;
  }
  return bits < 8 && rest == (1ULL << bits) - 1;  // Only padding is left.
}

// Reads a string literal of HPACK as a timeout above 0, rounded up to milliseconds.
bool parse_timeout(Reader *reader, int64_t *timeout_ms) {
  uint8_t symbols[TIMEOUT_BYTES_MAX];
  Writer text = writer_of(symbols, sizeof symbols);
  uint64_t first = read_fixed(reader, 1);
  Span literal = read_span(reader, first & 0x7F);
  if (first < 0x80) write_span(&text, literal);
  else if (!decode_huffman(literal, &text)) return false;
  if (reader->failed || text.size < 2 || text.size > text.room) return false;
  int64_t count = 0;
  for (size_t at = 0; at + 1 < text.size; at++) {
    if (symbols[at] < '0' || symbols[at] > '9') return false;
    count = count * 10 + symbols[at] - '0';
  }
  switch (symbols[text.size - 1]) {
    case 'n': *timeout_ms = (count + 999999) / 1000000; break;
    case 'u': *timeout_ms = (count + 999) / 1000; break;
    case 'm': *timeout_ms = count; break;
    case 'S': *timeout_ms = count * 1000; break;
    case 'M': *timeout_ms = count * 60000; break;
    case 'H': *timeout_ms = count * 3600000; break;
    default: return false;
  }
  return count > 0;
}
