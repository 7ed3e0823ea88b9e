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

PyObject *row_hash_of(PyObject *framed) {
  uint64_t context[32];  // SHA_CTX has 96 bytes.
  uint8_t digest[20];
  Span bytes;
  if (to_span(framed, &bytes)) return NULL;
  if (!sha1.init || !sha1.init(context) || !sha1.update(context, bytes.start, bytes.size) ||
      !sha1.final(digest, context))
    return PyObject_CallOneArg(py.row_hash_of, framed);
  Reader reader = reader_of((Span){digest, sizeof digest});
  return PyLong_FromUnsignedLongLong(read_fixed(&reader, 8));
}

typedef struct {
  Span key, value;
  int64_t mod, create, version, lease;
} Record;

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

// (key, value, mod, create, version, lease, number) -> Version
PyObject *native_put_version(PyObject *const *args) {
  Record record;
  if (!is_bytes(args[0], &record.key) || !is_bytes(args[1], &record.value) ||
      !is_number(args[2], &record.mod) || !is_number(args[3], &record.create) ||
      !is_number(args[4], &record.version) || !is_number(args[5], &record.lease))
    return PyObject_Vectorcall(py.put_version, args, 7, NULL);
  Writer writer = counter();
  write_record(&writer, &record);
  size_t size = writer.size;
  OWNED bytes = begin_bytes(field_size(size) + size, &writer);
  write_field(&writer, DELIMITED(2), size);
  write_record(&writer, &record);
  OWNED framed = finished(bytes, &writer);
  OWNED row_hash = row_hash_of(framed);
  OWNED value_size = size_of(record.value.size);
  return untracked(TUPLE(Version, args[0], args[2], args[3], args[4], args[5], args[6], framed,
                         value_size, row_hash));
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
