// The stored form of a put. `core/model/records.py` describes the layout.
#include "native.h"

#include <dlfcn.h>

// SHA-1 of the OpenSSL that Python's hashlib uses. Called through hashlib, it takes longer to
// make its objects than to hash 500 bytes. All are NULL if that Python does not export them.
static struct {
  int (*init)(void *context);
  int (*update)(void *context, const void *data, size_t size);
  int (*final)(unsigned char *digest, void *context);
} sha1;

int find_sha1(void) {
  OWNED hashlib = PyImport_ImportModule("_hashlib");
  if (!hashlib) return -1;
  void *library = RTLD_DEFAULT;  // A module that is built into the interpreter has no file.
  if (PyObject_HasAttrString(hashlib, "__file__")) {
    OWNED file = PyModule_GetFilenameObject(hashlib);
    OWNED path = file ? PyUnicode_EncodeFSDefault(file) : NULL;
    if (!path) return -1;
    if (!(library = dlopen(PyBytes_AS_STRING(path), RTLD_NOW | RTLD_NOLOAD))) return 0;
  }
  sha1.update = dlsym(library, "SHA1_Update");
  sha1.final = dlsym(library, "SHA1_Final");
  sha1.init = sha1.update && sha1.final ? dlsym(library, "SHA1_Init") : NULL;
  return 0;
}

// Returns the row hash; 0 if Python must compute it. It needs no interpreter lock.
static uint64_t hash_of(Span bytes) {
  uint64_t context[32];  // SHA_CTX has 96 bytes.
  uint8_t digest[20];
  if (!sha1.init || !sha1.init(context) || !sha1.update(context, bytes.start, bytes.size) ||
      !sha1.final(digest, context))
    return 0;
  Reader reader = reader_of((Span){digest, sizeof digest});
  return read_fixed(&reader, 8);
}

static PyObject *boxed_hash(PyObject *framed, uint64_t hash) {
  return hash ? PyLong_FromUnsignedLongLong(hash) : PyObject_CallOneArg(py.row_hash_of, framed);
}

PyObject *row_hash_of(PyObject *framed) {
  Span bytes;
  return to_span(framed, &bytes) ? NULL : boxed_hash(framed, hash_of(bytes));
}

static void write_record(Writer *writer, const Record *record) {
  write_field(writer, DELIMITED(1), record->key.size);
  write_span(writer, record->key);
  write_field(writer, VARINT(2), (uint64_t)record->create);
  write_field(writer, VARINT(3), (uint64_t)record->mod);
  write_field(writer, VARINT(4), (uint64_t)record->version);
  if (record->lease) write_field(writer, VARINT(6), (uint64_t)record->lease);
  if (record->value.size) write_field(writer, DELIMITED(5), record->value.size);
  write_span(writer, record->value);
}

Took begin_record(Record *record, PyObject *const *put) {
  *record = (Record){0};
  if (!is_bytes(put[0], &record->key) || !is_bytes(put[1], &record->value) ||
      !is_number(put[2], &record->mod) || !is_number(put[3], &record->create) ||
      !is_number(put[4], &record->version) || !is_number(put[5], &record->lease))
    return LEFT;
  Writer writer = counter();
  write_record(&writer, record);
  record->framed = begin_bytes(field_size(writer.size) + writer.size, &record->writer);
  write_field(&record->writer, DELIMITED(2), writer.size);
  return record->framed ? TAKEN : FAILED;
}

void fill_record(Record *record) {
  write_record(&record->writer, record);
  record->hash = hash_of((Span){record->writer.start, record->writer.room});
}

// Returns a Version without a hash, of which a delta can be made. The record stays unfilled.
PyObject *unhashed(Record *record, PyObject *const *put) {
  Writer writer = record->writer;
  write_record(&writer, record);
  OWNED framed = finished(record->framed, &writer);
  OWNED value_size = framed ? size_of(record->value.size) : NULL;
  return untracked(
      TUPLE(Version, put[0], put[2], put[3], put[4], put[5], put[6], framed, value_size, py.zero));
}

void fill_records(Record *const *records, size_t count) {
  Span rows[RECORDS_MAX] = {0};
  uint64_t hashes[RECORDS_MAX];
  for (size_t at = 0; at < count; at++) {
    write_record(&records[at]->writer, records[at]);
    rows[at] = (Span){records[at]->writer.start, records[at]->writer.room};
  }
  bool are_hashed = hash_in_lanes(rows, hashes, count);
  for (size_t at = 0; at < count; at++)
    records[at]->hash = are_hashed ? hashes[at] : hash_of(rows[at]);
}

PyObject *end_record(Record *record, PyObject *const *put) {
  if (!record->framed) return PyObject_Vectorcall(py.put_version, put, 7, NULL);
  OWNED framed = finished(record->framed, &record->writer);
  Py_CLEAR(record->framed);
  OWNED row_hash = framed ? boxed_hash(framed, record->hash) : NULL;
  OWNED value_size = row_hash ? size_of(record->value.size) : NULL;
  return untracked(
      TUPLE(Version, put[0], put[2], put[3], put[4], put[5], put[6], framed, value_size, row_hash));
}

// (key, value, mod, create, version, lease, number) -> Version
PyObject *native_put_version(PyObject *const *args) {
  Record record;
  Took took = begin_record(&record, args);
  if (took == TAKEN) fill_record(&record);
  return took == FAILED ? NULL : end_record(&record, args);
}

// (previous, value, mod, lease, number) -> Version
PyObject *native_next_version(PyObject *const *args) {
  PyObject *previous = args[0];
  int64_t count;
  if (!IS_TUPLE(previous, Version, VERSION_FIELDS) ||
      !is_number(ITEM(previous, AT_VERSION), &count) || count == INT64_MAX)
    return PyObject_Vectorcall(py.next_version, args, 5, NULL);
  OWNED version = PyLong_FromLongLong(count + 1);
  if (!version) return NULL;
  return native_put_version((PyObject *[]){ITEM(previous, AT_KEY), args[1], args[2],
                                           ITEM(previous, AT_CREATE), version, args[3], args[4]});
}
