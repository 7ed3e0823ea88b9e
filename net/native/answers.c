// The usual answers and watch events become frames. For these it does what `Call.settle`,
// `WatchCall.notify`, `Encoder` and `Outbound` do, on the same objects.
#include "native.h"

// The bytes of a ResponseHeader before and after its revision.
typedef struct {
  Span prefix, end;
} Header;

// Each of these writes a message, and returns whether the value has the usual form.
typedef bool (*Layout)(Writer *writer, const Header *header, PyObject *value);

static bool write_header(Writer *writer, const Header *header, PyObject *revision) {
  int64_t number;
  if (!is_number(revision, &number) || !number) return false;
  size_t size = header->prefix.size + field_size((uint64_t)number) + header->end.size;
  write_field(writer, DELIMITED(1), size);
  write_span(writer, header->prefix);
  write_field(writer, VARINT(3), (uint64_t)number);
  write_span(writer, header->end);
  return true;
}

static bool is_plain_put(PyObject *answer) {
  return IS_TUPLE(answer, PutAnswer, 2) && ITEM(answer, 1) == Py_None;
}

static bool write_txn(Writer *writer, const Header *header, PyObject *answer) {
  PyObject *answers = ITEM(answer, 2);
  int64_t revision;
  if (ITEM(answer, 1) != Py_True || !PyTuple_CheckExact(answers) ||
      PyTuple_GET_SIZE(answers) != 1 || !is_plain_put(ITEM(answers, 0)) ||
      !is_number(ITEM(ITEM(answers, 0), 0), &revision) || !revision ||
      !write_header(writer, header, ITEM(answer, 0)))
    return false;
  size_t size = field_size((uint64_t)revision);
  write_field(writer, VARINT(2), true);
  write_field(writer, DELIMITED(3), size + 4);  // A ResponseOp,
  write_field(writer, DELIMITED(2), size + 2);  // its PutResponse,
  write_field(writer, DELIMITED(1), size);      // and the header of that.
  write_field(writer, VARINT(3), (uint64_t)revision);
  return true;
}

static bool write_range(Writer *writer, const Header *header, PyObject *answer) {
  PyObject *versions = ITEM(answer, 1), *more = ITEM(answer, 3);
  int64_t total;
  if (!(PyList_CheckExact(versions) || PyTuple_CheckExact(versions)) ||
      !is_number(ITEM(answer, 2), &total) || !PyBool_Check(more) || ITEM(answer, 4) != Py_False ||
      !write_header(writer, header, ITEM(answer, 0)))
    return false;
  for (Py_ssize_t at = 0; at < PySequence_Fast_GET_SIZE(versions); at++) {
    PyObject *version = PySequence_Fast_GET_ITEM(versions, at);
    Span framed;
    if (!IS_TUPLE(version, Version, VERSION_FIELDS) || !is_bytes(ITEM(version, AT_FRAMED), &framed))
      return false;
    write_span(writer, framed);
    if (!writer->room && writer->size > FRAME_BYTES_MAX) return false;  // Spares measuring a list.
  }
  if (more == Py_True) write_field(writer, VARINT(3), true);
  if (total) write_field(writer, VARINT(4), (uint64_t)total);
  return true;
}

static bool write_answer(Writer *writer, const Header *header, PyObject *answer) {
  if (IS_TUPLE(answer, RangeAnswer, 5)) return write_range(writer, header, answer);
  if (IS_TUPLE(answer, TxnAnswer, 3)) return write_txn(writer, header, answer);
  return is_plain_put(answer) && write_header(writer, header, ITEM(answer, 0));
}

static bool write_events(Writer *writer, const Header *header, PyObject *message) {
  int64_t watch_id;
  Span events;
  if (!IS_TUPLE(message, Events, 5) || !is_number(ITEM(message, 1), &watch_id) ||
      !is_bytes(ITEM(message, 2), &events) || ITEM(message, 4) != Py_False ||
      !write_header(writer, header, ITEM(message, 0)))
    return false;
  if (watch_id) write_field(writer, VARINT(2), (uint64_t)watch_id);
  write_span(writer, events);
  return true;
}

// One message on its way to a stream. All references are owned.
typedef struct {
  PyObject *out, *stream, *id, *metrics;
  int64_t stream_id, window, send_credit, pending_bytes;
  int64_t size;  // Of the message with its prefix: what flow control counts.
} Delivery;

static void end_delivery(Delivery *to) {
  Py_XDECREF(to->out);
  Py_XDECREF(to->stream);
  Py_XDECREF(to->id);
  Py_XDECREF(to->metrics);
}
#define DELIVERY __attribute__((cleanup(end_delivery))) Delivery

// Finds out whether a call's stream is in the state `sending`, and takes a message in one frame.
static Took begin_delivery(Delivery *to, PyObject *call, int64_t sending, size_t message_bytes) {
  to->size = (int64_t)message_bytes + PREFIX_BYTES;
  OWNED over = GET(call, over);
  OWNED connection = over ? GET(call, connection) : NULL;
  if (!connection) return FAILED;
  if (over != Py_False || !IS(connection, Connection) || to->size > FRAME_BYTES_MAX) return LEFT;
  int64_t state, initial_window;
  if (!(to->out = GET(connection, _out)) || !(to->stream = GET(call, stream)) ||
      !(to->metrics = GET(call, metrics)) || !(to->id = GET(to->stream, id)) ||
      to_number(to->id, &to->stream_id) || GET_NUMBER(to->stream, sending, &state) ||
      GET_NUMBER(to->stream, send_credit, &to->send_credit) ||
      GET_NUMBER(to->out, _window, &to->window) ||
      GET_NUMBER(to->out, _initial_window, &initial_window) ||
      GET_NUMBER(to->out, pending_bytes, &to->pending_bytes))
    return FAILED;
  bool fits = to->size <= to->window && to->size <= to->send_credit + initial_window;
  return state == sending && fits ? TAKEN : LEFT;
}

static void write_frame_header(Writer *writer, const Delivery *to, uint8_t kind, uint8_t flags,
                               size_t length) {
  write_fixed(writer, 3, length);
  write_byte(writer, kind);
  write_byte(writer, flags);
  write_fixed(writer, 4, (uint64_t)to->stream_id);
}

static void write_data(Writer *writer, const Delivery *to, Layout layout, const Header *header,
                       PyObject *value) {
  write_frame_header(writer, to, DATA, 0, (size_t)to->size);
  write_fixed(writer, PREFIX_BYTES, (uint64_t)to->size - PREFIX_BYTES);
  layout(writer, header, value);
}

static Took deliver(const Delivery *to, PyObject *bytes, const Writer *writer) {
  OWNED frames = finished(bytes, writer);
  OWNED framed = frames ? GET(to->out, _framed) : NULL;
  if (!framed || PyList_Append(framed, frames)) return FAILED;
  if (PyList_GET_SIZE(framed) == 1) {
    OWNED none = PyObject_CallMethodNoArgs(to->out, attribute._wake.name);
    if (!none) return FAILED;
  }
  if (SET_NUMBER(to->out, _window, to->window - to->size) ||
      SET_NUMBER(to->out, pending_bytes, to->pending_bytes + (int64_t)writer->size) ||
      ADD(to->out, messages_out, 1) || SET(to->out, has_sent, Py_True) || ADD(to->metrics, sent, 1))
    return FAILED;
  return TAKEN;
}

// Sets an item of a list or dict to one more than `count`, which is NULL for a missing key.
static int count_up(PyObject *counts, PyObject *key, PyObject *count) {
  int64_t number = 0;
  if (count ? to_number(count, &number) : PyErr_Occurred() != NULL) return -1;
  OWNED more = PyLong_FromLongLong(number + 1);
  return more ? PyObject_SetItem(counts, key, more) : -1;
}

// `RpcMetrics.ended` with status OK.
static int count_ended(PyObject *metrics, int64_t began_ms) {
  int64_t now_ms;
  OWNED now = GET(metrics, now);
  if (GET_NUMBER(now, ms, &now_ms)) return -1;
  OWNED handled = GET(metrics, handled);
  OWNED durations = handled ? GET(metrics, took_ms) : NULL;
  OWNED took_ms = durations ? PyLong_FromLongLong(now_ms - began_ms) : NULL;
  return !took_ms || count_up(handled, py.zero, PyList_GetItem(handled, 0)) ||
         count_up(durations, took_ms, PyDict_GetItemWithError(durations, took_ms));
}

// Ends a unary call whose request is complete, unless it is so old that the port logs it.
static Took end_call(const Delivery *to, PyObject *call, int64_t slow_ms) {
  int64_t began_ms, receiving;
  OWNED streams = GET(to->out, streams);
  int is_open = streams ? PySequence_Contains(streams, to->id) : -1;
  if (is_open < 0 || GET_NUMBER(call, began_ms, &began_ms) ||
      GET_NUMBER(to->stream, receiving, &receiving))
    return FAILED;
  if (!is_open || began_ms < slow_ms || receiving != py.CLOSED) return LEFT;
  if (PyDict_DelItem(streams, to->id) || SET(call, over, Py_True) ||
      SET(to->stream, state, Py_None) || count_ended(to->metrics, began_ms))
    return FAILED;
  return TAKEN;
}

static Took send_answer(PyObject *reply, const Header *header, int64_t slow_ms) {
  if (!IS_TUPLE(reply, Reply, 2)) return LEFT;
  PyObject *call = ITEM(reply, 0), *answer = ITEM(reply, 1);
  Writer writer = counter();
  if (!IS(call, Call) || !write_answer(&writer, header, answer)) return LEFT;
  DELIVERY to = {0};
  Took took = begin_delivery(&to, call, py.UNSENT, writer.size);
  if (took != TAKEN || (took = end_call(&to, call, slow_ms)) != TAKEN) return took;
  Span headers, trailers;
  if (to_span(py.RESPONSE_HEADERS, &headers) || to_span(py.OK_TRAILERS, &trailers)) return FAILED;
  size_t size = 3 * FRAME_HEADER_BYTES + headers.size + (size_t)to.size + trailers.size;
  OWNED bytes = begin_bytes(size, &writer);
  write_frame_header(&writer, &to, HEADERS, END_HEADERS, headers.size);
  write_span(&writer, headers);
  write_data(&writer, &to, write_answer, header, answer);
  write_frame_header(&writer, &to, HEADERS, END_HEADERS | END_STREAM, trailers.size);
  write_span(&writer, trailers);
  return deliver(&to, bytes, &writer);
}

// Leaves the message after which the port would pause the stream.
static Took send_event(PyObject *notice, const Header *header, int64_t pending_bytes_max) {
  Writer writer = counter();
  if (!IS_TUPLE(notice, Notify, 2) || !write_events(&writer, header, ITEM(notice, 1))) return LEFT;
  OWNED call = GET(ITEM(notice, 0), token);
  if (!call) return FAILED;
  DELIVERY to = {0};
  Took took = IS(call, WatchCall) ? begin_delivery(&to, call, py.STREAMING, writer.size) : LEFT;
  if (took != TAKEN) return took;
  if (to.pending_bytes + FRAME_HEADER_BYTES + to.size > pending_bytes_max) return LEFT;
  if (SET_NUMBER(to.stream, send_credit, to.send_credit - to.size)) return FAILED;
  OWNED bytes = begin_bytes(FRAME_HEADER_BYTES + (size_t)to.size, &writer);
  write_data(&writer, &to, write_events, header, ITEM(notice, 1));
  return deliver(&to, bytes, &writer);
}

// (iterator, encoder, limit): sends items until one is not usual; returns it, or None at the end.
static PyObject *send_each(PyObject *const *args,
                           Took (*send)(PyObject *item, const Header *header, int64_t limit)) {
  if (!PyIter_Check(args[0])) return wrong_type("an iterator");
  Header header;
  int64_t limit;
  OWNED prefix = GET(args[1], _prefix);
  OWNED end = prefix ? GET(args[1], _end) : NULL;
  if (to_span(end, &header.end) || to_span(prefix, &header.prefix) || to_number(args[2], &limit))
    return NULL;
  for (;;) {
    OWNED item = PyIter_Next(args[0]);
    if (!item) return PyErr_Occurred() ? NULL : Py_NewRef(Py_None);
    Took took = send(item, &header, limit);
    if (took != TAKEN) return took == LEFT ? Py_NewRef(item) : NULL;
  }
}

PyObject *native_send_answers(PyObject *const *args) { return send_each(args, send_answer); }

PyObject *native_send_events(PyObject *const *args) { return send_each(args, send_event); }
