// Reads and writes bytes within bounds. Other files do no arithmetic on pointers into input.
#pragma once
#include <stdbool.h>
#include <stdint.h>
#include <string.h>

typedef struct {
  const uint8_t *start;
  size_t size;
} Span;

static inline bool are_equal(Span one, Span other) {
  return one.size == other.size && (!one.size || !memcmp(one.start, other.start, one.size));
}

// Sixteen bytes, which every processor of 64 bits compares at once.
typedef uint8_t Sixteen __attribute__((vector_size(16)));

static inline Sixteen sixteen_at(const uint8_t *start) {
  Sixteen bytes;
  memcpy(&bytes, start, sizeof bytes);
  return bytes;
}

static inline bool is_any_set(Sixteen bytes) {
  uint64_t halves[2];
  memcpy(halves, &bytes, sizeof halves);
  return halves[0] | halves[1];
}

// Returns the length of the common prefix.
static inline size_t common_bytes(Span one, Span other) {
  size_t most = one.size < other.size ? one.size : other.size, at = 0;
  for (; at + 32 <= most; at += 32)
    if (is_any_set((sixteen_at(one.start + at) ^ sixteen_at(other.start + at)) |
                   (sixteen_at(one.start + at + 16) ^ sixteen_at(other.start + at + 16))))
      break;
  while (at < most && one.start[at] == other.start[at]) at++;
  return at;
}

// Marks the places among sixteen at which the first, the middle and the last byte of `part` are.
static inline Sixteen candidates(Span part, const uint8_t *text) {
  const size_t last = part.size - 1, middle = last / 2;
  return (Sixteen)((sixteen_at(text) == part.start[0]) &
                   (sixteen_at(text + middle) == part.start[middle]) &
                   (sixteen_at(text + last) == part.start[last]));
}

// Returns the offset of the first occurrence of `part`, which is short and not empty; -1 if there
// is none. memmem first fills a table of 256 bytes, which costs more than most of these searches.
static inline int64_t offset_of(Span part, Span whole) {
  if (part.size > whole.size) return -1;
  const size_t last = part.size - 1, places = whole.size - last;
  const uint8_t *const text = whole.start;
  for (size_t at = 0; at < places;) {
    while (at + 64 <= places &&
           !is_any_set(candidates(part, text + at) | candidates(part, text + at + 16) |
                       candidates(part, text + at + 32) | candidates(part, text + at + 48)))
      at += 64;
    while (at + 16 <= places && !is_any_set(candidates(part, text + at))) at += 16;
    for (size_t end = at + 16 <= places ? at + 16 : places; at < end; at++)
      if (text[at] == part.start[0] && text[at + last] == part.start[last] &&
          !memcmp(text + at, part.start, part.size))
        return (int64_t)at;
  }
  return -1;
}

// A read beyond the end yields zeros or an empty span and sets `failed`, which stays set. So a
// parser reads all fields, and asks once whether they were there.
typedef struct {
  Span rest;
  bool failed;
} Reader;

static inline Reader reader_of(Span span) { return (Reader){span, false}; }

static inline bool is_done(const Reader *reader) { return !reader->failed && !reader->rest.size; }

static inline Span read_span(Reader *reader, uint64_t size) {
  if (size > reader->rest.size) {
    reader->failed = true;
    return (Span){reader->rest.start, 0};
  }
  Span span = {reader->rest.start, (size_t)size};
  reader->rest = (Span){span.start + span.size, reader->rest.size - span.size};
  return span;
}

// Reads a big-endian number of up to 8 bytes.
static inline uint64_t read_fixed(Reader *reader, size_t size) {
  Span span = read_span(reader, size);
  uint64_t number = 0;
  for (size_t at = 0; at < span.size; at++) number = number << 8 | span.start[at];
  return number;
}

static inline void expect_fixed(Reader *reader, size_t size, uint64_t number) {
  if (read_fixed(reader, size) != number) reader->failed = true;
}

// Reads the next byte if it is this one.
static inline bool skip_byte(Reader *reader, uint8_t byte) {
  return reader->rest.size && reader->rest.start[0] == byte && read_span(reader, 1).size;
}

// Reads a varint of protobuf that is not negative and has its shortest form.
static inline int64_t read_varint(Reader *reader) {
  uint64_t number = 0;
  for (unsigned shift = 0; shift < 63; shift += 7) {
    uint64_t byte = read_fixed(reader, 1);
    if (shift && !byte) break;
    number |= (byte & 0x7F) << shift;
    if (byte < 0x80) return (int64_t)number;
  }
  reader->failed = true;
  return 0;
}

static inline Span read_delimited(Reader *reader) {
  return read_span(reader, (uint64_t)read_varint(reader));
}

// A write beyond `room` is only counted. So the code that writes a layout also measures it.
typedef struct {
  uint8_t *start;
  size_t room, size;
} Writer;

static inline Writer writer_of(uint8_t *start, size_t room) { return (Writer){start, room, 0}; }

static inline Writer counter(void) { return writer_of(NULL, 0); }

static inline void write_span(Writer *writer, Span span) {
  if (span.size && writer->size < writer->room && span.size <= writer->room - writer->size)
    memcpy(writer->start + writer->size, span.start, span.size);
  writer->size += span.size;
}

static inline void write_byte(Writer *writer, uint8_t byte) {
  if (writer->size < writer->room) writer->start[writer->size] = byte;
  writer->size++;
}

// Writes a big-endian number of up to 8 bytes.
static inline void write_fixed(Writer *writer, size_t size, uint64_t number) {
  uint8_t bytes[8];
#pragma GCC unroll 8
  for (size_t at = 0; at < size; at++) bytes[at] = (uint8_t)(number >> 8 * (size - 1 - at));
  write_span(writer, (Span){bytes, size});
}

// Writes a tag of protobuf and a varint: a field's value, or its length.
static inline void write_field(Writer *writer, uint8_t tag, uint64_t number) {
  write_byte(writer, tag);
  for (; number >= 0x80; number >>= 7) write_byte(writer, (uint8_t)(number | 0x80));
  write_byte(writer, (uint8_t)number);
}

static inline size_t field_size(uint64_t number) {
  Writer writer = counter();
  write_field(&writer, 0, number);
  return writer.size;
}

// Tags of protobuf, by the number of the field.
#define VARINT(field) ((uint8_t)((field) << 3))
#define DELIMITED(field) ((uint8_t)((field) << 3 | 2))
