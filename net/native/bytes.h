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

// Returns the offset of the first occurrence of `part`; -1 if there is none.
static inline int64_t offset_of(Span part, Span whole) {
  // memmem first fills a table of 256 bytes, which costs more than a short search.
  if (part.size >= 4 && whole.size <= 128) {
    for (size_t at = 0; at + part.size <= whole.size; at++)
      if (!memcmp(whole.start + at, part.start, 4) &&
          !memcmp(whole.start + at, part.start, part.size))
        return (int64_t)at;
    return -1;
  }
  const uint8_t *found = memmem(whole.start, whole.size, part.start, part.size);
  return found ? found - whole.start : -1;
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
