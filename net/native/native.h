// What all files of the native module share: references, attributes, and the names from Python.
//
// A function that returns NULL or -1 has set an exception. One that returns a `Took` may also
// leave its input to the Python code, and has then changed nothing.
#pragma once
#define PY_SSIZE_T_CLEAN
#include <Python.h>

#include "bytes.h"

typedef enum { FAILED = -1, LEFT = 0, TAKEN = 1 } Took;

// The functions of the module: name, number of arguments.
#define FUNCTIONS(X)  \
  X(take_requests, 5) \
  X(send_answers, 3)  \
  X(send_events, 3)   \
  X(encode, 2)        \
  X(make_pack, 2)     \
  X(decode_pack, 1)   \
  X(put_version, 7)   \
  X(next_version, 5)  \
  X(totals_of, 2)     \
  X(sizes_of, 1)      \
  X(crc32_of, 2)      \
  X(versions_of, 1)   \
  X(smallest_of, 3)   \
  X(tombstones, 3)    \
  X(delta_of, 4)      \
  X(restored, 2)      \
  X(shrink_each, 4)   \
  X(usual_puts, 1)    \
  X(usual_puts_of, 1) \
  X(applied_puts, 2)  \
  X(rows_of, 3)       \
  X(count_puts, 4)    \
  X(prefetch, 2)      \
  X(sealed, 1)        \
  X(new, 2)

// Named tuples: module, class, fields. The import fails if a class has other fields.
#define TUPLES(X)                                                                               \
  X("core.apply.machine", Applied, "answer changes facts")                                      \
  X("core.mvcc.totals", Totals, "hash_sum chain_hash sizes")                                    \
  X("net.event_loop.rows", Rows, "rows put_count key_bytes value_bytes delete_count")           \
  X("core.events.effects", Notify, "stream message")                                            \
  X("core.events.effects", Propose, "sequence payload command")                                 \
  X("core.events.effects", Reply, "token answer")                                               \
  X("core.events.inputs", CommandReceived, "token command size_bytes")                          \
  X("core.events.inputs", QueryReceived, "token query")                                         \
  X("core.events.watch_types", Events, "revision watch_id events event_count fragment")         \
  X("core.model.answers", PutAnswer, "revision previous")                                       \
  X("core.model.answers", RangeAnswer, "revision versions total more keys_only")                \
  X("core.model.answers", TxnAnswer, "revision succeeded answers")                              \
  X("core.model.codec", ProposalId, "origin sequence")                                          \
  X("core.model.codec", Proposed, "id command")                                                 \
  X("core.model.operations", AuthenticatedCommand, "user auth_revision command")                \
  X("core.model.operations", AuthenticatedQuery, "user auth_revision query")                    \
  X("core.model.operations", Compare, "result target key range_end operand")                    \
  X("core.model.operations", Put, "key value lease prev_kv ignore_value ignore_lease")          \
  X("core.model.operations", Range,                                                             \
    "key range_end limit revision sort_order sort_target serializable keys_only count_only "    \
    "min_mod max_mod min_create max_create")                                                    \
  X("core.model.operations", Txn, "compares success failure")                                   \
  X("core.model.records", Version, "key mod create version lease number framed value_size row_hash")

// Other classes, constants, and the twins that take what this module leaves.
#define OBJECTS(X)                         \
  X("core.model.codec", decode)            \
  X("core.model.codec", decode_pack)       \
  X("core.model.codec", encode)            \
  X("core.model.crc32", crc32_of)          \
  X("core.model.records", next_version)    \
  X("core.model.records", put_version)     \
  X("core.model.records", row_hash_of)     \
  X("core.mvcc.delta", delta_of)           \
  X("core.mvcc.delta", restored)           \
  X("core.mvcc.state", CHAIN_FACTOR)       \
  X("core.mvcc.superseded", DeltaVersion)  \
  X("net.etcd.calls", Call)                \
  X("net.etcd.calls", WatchCall)           \
  X("net.http2.connection", Connection)    \
  X("net.http2.request", _MARK_CODED)      \
  X("net.http2.request", _MARK_PLAIN)      \
  X("net.http2.status", OK_TRAILERS)       \
  X("net.http2.status", RESPONSE_HEADERS)  \
  X("net.http2.stream", Head)              \
  X("net.http2.stream", Stream)            \
  X("net.store.pages", sealed)

#define NUMBERS(X)                             \
  X("core.model.codec", PACK_VERSION)          \
  X("core.model.limits", KEY_COST_BYTES)       \
  X("core.model.limits", PACK_BYTES_MAX)       \
  X("core.model.limits", PACK_COMMANDS_MAX)    \
  X("core.model.limits", VERSION_COST_BYTES)   \
  X("core.quotas.limits", UNLIMITED_BYTES)     \
  X("net.etcd.services", RAFT_ENVELOPE_BYTES)  \
  X("net.http2.inbound", WINDOW_LOW_BYTES)     \
  X("net.http2.limits", MESSAGE_WORK)          \
  X("net.http2.stream", CLOSED)                \
  X("net.http2.stream", FRESH)                 \
  X("net.http2.stream", STREAMING)             \
  X("net.http2.stream", UNSENT)                \
  X("net.store.connection", PAGE_SIZE)

#define ATTRIBUTES(X)                                                                            \
  X(_deadlines) X(_end) X(_framed) X(_handler) X(_inbound) X(_initial_window) X(_last_id)        \
  X(_memo) X(_out) X(_prefix) X(_quick_bytes_max) X(_requests) X(_served_max) X(_soonest_ms)     \
  X(_streams_max) X(_wake) X(_window) X(began_ms) X(connection) X(count_taken) X(deadline_ms)    \
  X(form) X(handled) X(has_sent) X(head) X(id) X(inputs) X(messages_in) X(messages_out)          \
  X(method) X(metrics) X(ms) X(now) X(now_ms) X(over) X(passes_requests_on) X(pending_bytes)     \
  X(receiving) X(_request) X(send_credit) X(sending) X(sent) X(state) X(stream) X(streams)       \
  X(streams_opened) X(token) X(took_ms) X(window) X(credentials) X(user_of) X(users)           \
  X(match_bytes) X(percent_max) X(value_bytes_min)                                               \
  X(accounts) X(replaced) X(revisions) X(room_bytes) X(sizes) X(sums)

#define AS_FUNCTION(name, count) PyObject *native_##name(PyObject *const *args);
#define AS_OBJECT(module, name, ...) PyObject *name;
#define AS_NUMBER(module, name) int64_t name;
#define AS_ATTRIBUTE(name) Attribute name;

FUNCTIONS(AS_FUNCTION)

// An attribute's name, and where the classes that it was last used with keep it.
typedef struct {
  PyObject *name;
  struct {
    PyObject *class;    // Owned.
    Py_ssize_t offset;  // Of its slot; 0 if it is no slot.
  } seen[2];
} Attribute;

// Both are filled by the import.
extern struct Imported {
  TUPLES(AS_OBJECT) OBJECTS(AS_OBJECT) NUMBERS(AS_NUMBER)
  PyObject *zero, *no_bytes, *no_items;
} py;
extern struct Attributes {
  ATTRIBUTES(AS_ATTRIBUTE)
} attribute;

// HTTP/2 (RFC 9113), and the prefix of a gRPC message.
enum { FRAME_HEADER_BYTES = 9, FRAME_BYTES_MAX = 16384, PREFIX_BYTES = 5 };
enum { DATA = 0, HEADERS = 1 };
enum { END_STREAM = 1, END_HEADERS = 4 };

// `OWNED x = ...` holds a reference until the end of its block, however the block ends.
static inline void release(PyObject **owned) { Py_XDECREF(*owned); }
#define OWNED __attribute__((cleanup(release))) PyObject *

#define ITEM PyTuple_GET_ITEM
#define IS(object, class) Py_IS_TYPE(object, (PyTypeObject *)py.class)
// `tuple.__new__` can make a named tuple of any length.
#define IS_TUPLE(object, class, size) (IS(object, class) && PyTuple_GET_SIZE(object) == (size))

// Attributes. An owner that is NULL stands for an earlier failure, which is passed on.
#define GET(owner, name) get_attribute(owner, &attribute.name)
#define SET(owner, name, value) set_attribute(owner, &attribute.name, value)
#define GET_NUMBER(owner, name, into) get_number(owner, &attribute.name, into)
#define SET_NUMBER(owner, name, value) set_number(owner, &attribute.name, value)
#define ADD(owner, name, more) add_number(owner, &attribute.name, more)

// attributes.c: `getattr` and `setattr`, at a fifth of their cost for names in `__slots__`.
PyObject *get_attribute(PyObject *owner, Attribute *wanted);
int set_attribute(PyObject *owner, Attribute *wanted, PyObject *value);

static inline int to_number(PyObject *object, int64_t *into) {
  if (!object) return -1;
  *into = PyLong_AsLongLong(object);
  return *into == -1 && PyErr_Occurred() ? -1 : 0;
}

static inline int to_unsigned(PyObject *object, uint64_t *into) {
  *into = PyLong_AsUnsignedLongLong(object);
  return *into == UINT64_MAX && PyErr_Occurred() ? -1 : 0;
}

// Returns a size as an int. Those of the usual objects are shared: each stored version has one.
PyObject *size_of(size_t size);

// Whether an object is an int of 64 bits. Sets no exception.
static inline bool is_number(PyObject *object, int64_t *into) {
  int overflow = 0;
  if (!PyLong_CheckExact(object)) return false;
  *into = PyLong_AsLongLongAndOverflow(object, &overflow);
  return !overflow;
}

static inline int get_number(PyObject *owner, Attribute *name, int64_t *into) {
  OWNED found = get_attribute(owner, name);
  return to_number(found, into);
}

static inline int set_number(PyObject *owner, Attribute *name, int64_t value) {
  OWNED number = owner ? PyLong_FromLongLong(value) : NULL;
  return number ? set_attribute(owner, name, number) : -1;
}

static inline int add_number(PyObject *owner, Attribute *name, int64_t more) {
  int64_t value;
  return get_number(owner, name, &value) ? -1 : set_number(owner, name, value + more);
}

// Whether an object is `bytes`. The span lives as long as the object. Sets no exception.
static inline bool is_bytes(PyObject *object, Span *into) {
  if (!PyBytes_CheckExact(object)) return false;
  *into = (Span){(const uint8_t *)PyBytes_AS_STRING(object), (size_t)PyBytes_GET_SIZE(object)};
  return true;
}

static inline PyObject *wrong_type(const char *expected) {
  return PyErr_Format(PyExc_TypeError, "expected %s", expected);
}

static inline int to_span(PyObject *object, Span *into) {
  if (object && is_bytes(object, into)) return 0;
  if (object) wrong_type("bytes");
  return -1;
}

static inline PyObject *bytes_of(Span span) {
  return PyBytes_FromStringAndSize((const char *)span.start, (Py_ssize_t)span.size);
}

// Returns new `bytes` of this size, and a writer for their contents. Pass both to `finished`.
static inline PyObject *begin_bytes(size_t size, Writer *writer) {
  PyObject *bytes = PyBytes_FromStringAndSize(NULL, (Py_ssize_t)size);
  *writer = bytes ? writer_of((uint8_t *)PyBytes_AS_STRING(bytes), size) : counter();
  return bytes;
}

// Returns a new reference to the bytes if each of them was written: no old memory gets out.
static inline PyObject *finished(PyObject *bytes, const Writer *writer) {
  if (!bytes || writer->size == writer->room) return Py_XNewRef(bytes);
  return PyErr_Format(PyExc_SystemError, "wrote %zu bytes of %zu", writer->size, writer->room);
}

// Returns a tuple of a class, and borrows the items. An item that is NULL stands for an earlier
// failure.
PyObject *tuple_of(PyObject *class, PyObject *const *items, Py_ssize_t count);
#define TUPLE(class, ...)                         \
  tuple_of(py.class, (PyObject *[]){__VA_ARGS__}, \
           sizeof((PyObject *[]){__VA_ARGS__}) / sizeof(PyObject *))

// For a tuple that cannot be part of a cycle: the garbage collector need not visit it.
static inline PyObject *untracked(PyObject *tuple) {
  if (tuple) PyObject_GC_UnTrack(tuple);
  return tuple;
}

// The fields of a Version.
enum {
  AT_KEY, AT_MOD, AT_CREATE, AT_VERSION, AT_LEASE, AT_NUMBER, AT_FRAMED, AT_VALUE_SIZE, AT_ROW_HASH,
  VERSION_FIELDS
};

enum { AT_BASE = AT_ROW_HASH, AT_DELTA, DELTA_FIELDS };  // Those that differ in a DeltaVersion.

static inline bool is_whole(PyObject *version) {
  return IS_TUPLE(version, Version, VERSION_FIELDS);
}
static inline bool is_delta(PyObject *version) {
  return IS_TUPLE(version, DeltaVersion, DELTA_FIELDS);
}

// shrinking.c: the fields of a `Rule` that decide about one delta.
typedef struct {
  int64_t value_bytes_min, percent_max, match_bytes;
} Limits;
int limits_of(PyObject *rule, Limits *into);
PyObject *smallest(PyObject *whole, PyObject *before, const Limits *limits);
void fetch_base(PyObject *version);

// deltas.c: the length of what a delta restores; false if it is damaged.
bool measure_restored(Span delta, Span base, size_t *size);

// The usual write: a put without flags. If it is conditional, it is kube-apiserver's transaction:
// "if the key's mod revision is this, put the key, else read it or do nothing".
typedef struct {
  Span key, value;
  int64_t lease, mod_revision;
  bool is_conditional, reads_on_failure;
} Write;
enum { EQUAL = 0, MOD = 2 };

// The usual read: not sorted, not filtered.
typedef struct {
  Span key, range_end;
  int64_t limit, revision;
  bool is_serializable;
} Read;

// operations.c
PyObject *command_of(const Write *write);
PyObject *query_of(const Read *read);
bool is_usual_write(PyObject *command, Write *into);
PyObject *only_put_of(PyObject *command);

// messages.c: each returns whether the bytes have the usual form.
bool parse_put(Span message, Write *into);
bool parse_txn(Span message, Write *into);
bool parse_range(Span message, Read *into);
bool parse_timeout(Reader *reader, int64_t *timeout_ms);

// records.c: `put_version` in three steps; `put` holds its arguments. `fill_record` follows TAKEN,
// and needs no interpreter lock.
typedef struct {
  Span key, value;
  int64_t mod, create, version, lease;
  PyObject *framed;  // Owned, until `end_record`.
  Writer writer;
  uint64_t hash;
} Record;
Took begin_record(Record *record, PyObject *const *put);
void fill_record(Record *record);
PyObject *unhashed(Record *record, PyObject *const *put);
enum { RECORDS_MAX = 64 };  // So many rows of usual sizes stay in the processor's cache.
void fill_records(Record *const *records, size_t count);
PyObject *end_record(Record *record, PyObject *const *put);
int find_sha1(void);
PyObject *row_hash_of(PyObject *framed);

// lanes.c: the row hashes of many rows. False, with nothing done, where that gains nothing.
bool hash_in_lanes(const Span *rows, uint64_t *hashes, size_t count);
