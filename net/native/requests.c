// Frames of the usual requests become inputs of the core. For these frames it does what
// `Connection._frames` and `Services.request` do, on the same objects.
#include "native.h"

// `net.etcd.services.Form`.
enum { OTHER, PUT, TXN, RANGE };

// What one call needs of a connection. `store` writes the numbers back.
typedef struct {
  PyObject *connection, *services, *streams, *memo, *now;
  PyObject *inputs;  // None if the services must see each request.
  bool needs_users;
  PyObject *user;  // Owned. The Identity behind `uncounted_head`, or NULL.
  int64_t now_ms, last_id, served_max, streams_max, message_bytes_max, window, soonest_ms;
  int64_t opened, received;
  PyObject *uncounted_head;  // Owned. Requests with equal headers are counted together.
  int64_t uncounted;
} Intake;

static int count_requests(Intake *in) {
  if (!in->uncounted) return 0;
  OWNED count = PyLong_FromLongLong(in->uncounted);
  PyObject *args[] = {in->services, in->uncounted_head, count};
  OWNED none = count ? PyObject_VectorcallMethod(attribute.count_taken.name, args, 3, NULL) : NULL;
  in->uncounted = 0;
  return none ? 0 : -1;
}

// Returns an object of a class without calling its `__init__`.
static PyObject *blank(PyObject *class) {
  return ((PyTypeObject *)class)->tp_alloc((PyTypeObject *)class, 0);
}

// Looks up a header block in the cache of `RequestReader`, whose keys lack `grpc-timeout`.
static Took find_head(Intake *in, Span block, PyObject **head, int64_t *timeout_ms) {
  Span mark, before = {0};
  if (to_span(py._MARK_CODED, &mark)) return FAILED;
  int64_t cut = offset_of(mark, block), cached_cut;
  if (cut < 0) {
    if (to_span(py._MARK_PLAIN, &mark)) return FAILED;
    cut = offset_of(mark, block);
  }
  Reader reader = reader_of(block);
  if (cut >= 0) {
    before = read_span(&reader, (uint64_t)cut);
    read_span(&reader, mark.size);
    if (!parse_timeout(&reader, timeout_ms)) return LEFT;
  }
  Writer writer;
  OWNED key = begin_bytes(before.size + reader.rest.size, &writer);
  if (!key) return FAILED;
  write_span(&writer, before);
  write_span(&writer, reader.rest);
  PyObject *entry = PyDict_GetItemWithError(in->memo, key);
  if (!entry) return PyErr_Occurred() ? FAILED : LEFT;
  if (to_number(PyTuple_GetItem(entry, 1), &cached_cut)) return FAILED;
  if (!IS(ITEM(entry, 0), Head) || (cut >= 0 && cut != cached_cut)) return LEFT;
  *head = Py_NewRef(ITEM(entry, 0));
  return TAKEN;
}

static Took take_headers(Intake *in, int64_t stream_id, Span block) {
  if (stream_id <= in->last_id || !(stream_id & 1) || stream_id > in->served_max ||
      PyDict_GET_SIZE(in->streams) >= in->streams_max)
    return LEFT;
  OWNED head = NULL;
  int64_t timeout_ms = 0, form;
  Took found = find_head(in, block, &head, &timeout_ms);
  if (found != TAKEN) return found;
  OWNED method = GET(head, method);
  if (GET_NUMBER(method, form, &form)) return FAILED;
  if (form == OTHER) return LEFT;
  int64_t deadline_ms = timeout_ms ? in->now_ms + timeout_ms : 0;
  OWNED id = PyLong_FromLongLong(stream_id);
  OWNED stream = id ? blank(py.Stream) : NULL;
  if (!stream || SET(stream, id, id) || SET(stream, head, head) || SET(stream, method, method) ||
      SET_NUMBER(stream, deadline_ms, deadline_ms) || SET(stream, state, Py_None) ||
      SET_NUMBER(stream, receiving, py.FRESH) || SET_NUMBER(stream, sending, py.UNSENT) ||
      SET(stream, send_credit, py.zero) || PyDict_SetItem(in->streams, id, stream))
    return FAILED;
  if (deadline_ms && (deadline_ms < in->soonest_ms || !in->soonest_ms))
    in->soonest_ms = deadline_ms;
  in->last_id = stream_id;
  in->opened++;
  return TAKEN;
}

static Took parse_operation(int64_t form, Span message, PyObject **operation) {
  Write write;
  Read read;
  if (form == RANGE && parse_range(message, &read)) *operation = query_of(&read);
  else if (form == PUT && parse_put(message, &write)) *operation = command_of(&write);
  else if (form == TXN && parse_txn(message, &write)) *operation = command_of(&write);
  else return LEFT;
  return *operation ? TAKEN : FAILED;
}

static PyObject *begin_call(Intake *in, PyObject *stream, PyObject *method, PyObject *request) {
  OWNED metrics = request ? GET(method, metrics) : NULL;
  OWNED call = metrics ? blank(py.Call) : NULL;
  if (!call || SET(call, connection, in->connection) || SET(call, stream, stream) ||
      SET(call, metrics, metrics) || SET(call, began_ms, in->now) || SET(call, _request, request) ||
      SET(call, over, Py_False) || SET_NUMBER(stream, receiving, py.CLOSED) ||
      SET(stream, state, call))
    return NULL;
  return Py_NewRef(call);
}

// With a user, it is `net.etcd.credentials.signed`.
static PyObject *input_of(const Intake *in, int64_t form, PyObject *call, PyObject *operation,
                          Span message) {
  PyObject *name = in->user ? ITEM(in->user, 0) : NULL;
  OWNED asked = !name           ? Py_NewRef(operation)
                : form == RANGE ? TUPLE(AuthenticatedQuery, name, ITEM(in->user, 1), operation)
                                : TUPLE(AuthenticatedCommand, name, ITEM(in->user, 1), operation);
  if (form == RANGE) return TUPLE(QueryReceived, call, asked);
  size_t name_size = name ? (size_t)PyUnicode_GET_LENGTH(name) : 0;
  OWNED size = size_of(message.size + (size_t)py.RAFT_ENVELOPE_BYTES + name_size);
  return TUPLE(CommandReceived, call, asked, size);
}

// Begins a run of requests with equal headers. It is left if `Services.user_of` names no user.
static Took begin_run(Intake *in, PyObject *head) {
  if (count_requests(in)) return FAILED;
  if (in->needs_users) {
    PyObject *args[] = {in->services, in->connection, head};
    OWNED user = PyObject_VectorcallMethod(attribute.user_of.name, args, 3, NULL);
    if (!user || user == Py_None) return user ? LEFT : FAILED;
    if (!PyTuple_Check(user) || PyTuple_GET_SIZE(user) != 2 || !PyUnicode_Check(ITEM(user, 0))) {
      wrong_type("an Identity");
      return FAILED;
    }
    Py_XSETREF(in->user, Py_NewRef(user));
  }
  Py_XSETREF(in->uncounted_head, Py_NewRef(head));
  return TAKEN;
}

static Took take_data(Intake *in, int64_t stream_id, Span payload) {
  Reader reader = reader_of(payload);
  expect_fixed(&reader, 1, 0);  // Not compressed.
  Span message = read_span(&reader, read_fixed(&reader, 4));
  if (in->inputs == Py_None || !is_done(&reader) || (int64_t)message.size > in->message_bytes_max ||
      in->window - (int64_t)payload.size < py.WINDOW_LOW_BYTES)
    return LEFT;
  OWNED id = PyLong_FromLongLong(stream_id);
  OWNED stream = id ? Py_XNewRef(PyDict_GetItemWithError(in->streams, id)) : NULL;
  if (!stream || !IS(stream, Stream)) return PyErr_Occurred() ? FAILED : LEFT;
  int64_t receiving, form;
  OWNED method = GET(stream, method);
  if (GET_NUMBER(method, form, &form) || GET_NUMBER(stream, receiving, &receiving)) return FAILED;
  OWNED operation = NULL;
  Took parsed = receiving == py.FRESH ? parse_operation(form, message, &operation) : LEFT;
  if (parsed != TAKEN) return parsed;
  OWNED head = GET(stream, head);
  Took begun = !head ? FAILED : head == in->uncounted_head ? TAKEN : begin_run(in, head);
  if (begun != TAKEN) return begun;
  OWNED request = form == RANGE ? bytes_of(message) : Py_NewRef(operation);
  OWNED call = begin_call(in, stream, method, request);
  OWNED input = input_of(in, form, call, operation, message);
  if (!input || PyList_Append(in->inputs, input)) return FAILED;
  in->uncounted++;
  in->received++;
  in->window -= (int64_t)payload.size;
  return TAKEN;
}

// Takes frames from the front of `data` until one is not usual, or `work_max` is reached.
static int take_frames(Intake *in, Span *data, int64_t *work, int64_t work_max) {
  while (*work < work_max) {
    Reader reader = reader_of(*data);
    uint64_t length = read_fixed(&reader, 3);
    uint64_t kind = read_fixed(&reader, 1);
    uint64_t flags = read_fixed(&reader, 1);
    int64_t stream_id = (int64_t)read_fixed(&reader, 4);
    Span payload = read_span(&reader, length);
    if (reader.failed || length > FRAME_BYTES_MAX) break;
    Took took = LEFT;
    if (kind == HEADERS && flags == END_HEADERS) took = take_headers(in, stream_id, payload);
    if (kind == DATA && flags == END_STREAM) took = take_data(in, stream_id, payload);
    if (took == FAILED) return -1;
    if (took == LEFT) break;
    if (kind == HEADERS) *work += (int64_t)(1 + (length >> 8)) * py.MESSAGE_WORK;
    *data = reader.rest;
  }
  return count_requests(in);
}

static int load(Intake *in, PyObject *inbound, PyObject *deadlines) {
  return to_number(in->now, &in->now_ms) || GET_NUMBER(in->connection, _last_id, &in->last_id) ||
         GET_NUMBER(in->connection, _served_max, &in->served_max) ||
         GET_NUMBER(in->connection, _streams_max, &in->streams_max) ||
         GET_NUMBER(in->connection, _quick_bytes_max, &in->message_bytes_max) ||
         GET_NUMBER(inbound, window, &in->window) ||
         GET_NUMBER(deadlines, _soonest_ms, &in->soonest_ms);
}

static int store(const Intake *in, PyObject *inbound, PyObject *deadlines) {
  if (!in->opened && !in->received) return 0;
  return SET_NUMBER(in->connection, _last_id, in->last_id) ||
         ADD(in->connection, streams_opened, in->opened) ||
         ADD(in->connection, messages_in, in->received) ||
         SET_NUMBER(inbound, window, in->window) ||
         SET_NUMBER(deadlines, _soonest_ms, in->soonest_ms);
}

static PyObject *inputs_of(PyObject *services) {
  OWNED passes = GET(services, passes_requests_on);
  if (!passes) return NULL;
  return passes == Py_True ? GET(services, inputs) : Py_NewRef(Py_None);
}

// (connection, data, at, work, work_max) -> (at, work)
PyObject *native_take_requests(PyObject *const *args) {
  PyObject *connection = args[0];
  Span data;
  int64_t at, work, work_max;
  if (to_span(args[1], &data) || to_number(args[2], &at) || to_number(args[3], &work) ||
      to_number(args[4], &work_max))
    return NULL;
  Reader reader = reader_of(data);
  read_span(&reader, (uint64_t)at);
  if (reader.failed) return PyErr_Format(PyExc_IndexError, "offset outside the data");
  OWNED services = GET(connection, _handler);
  OWNED inputs = inputs_of(services);
  OWNED users = inputs ? GET(services, users) : NULL;
  OWNED credentials = GET(users, credentials);
  OWNED requests = credentials ? GET(connection, _requests) : NULL;
  OWNED memo = GET(requests, _memo);
  OWNED streams = memo ? GET(connection, streams) : NULL;
  OWNED inbound = streams ? GET(connection, _inbound) : NULL;
  OWNED deadlines = inbound ? GET(connection, _deadlines) : NULL;
  OWNED now = deadlines ? GET(connection, now_ms) : NULL;
  if (!now) return NULL;
  if (!PyDict_Check(streams)) return wrong_type("a dict of streams");
  Intake in = {.connection = connection, .services = services, .streams = streams,
               .memo = memo, .now = now, .inputs = inputs, .needs_users = credentials != Py_None};
  bool failed = load(&in, inbound, deadlines) || take_frames(&in, &reader.rest, &work, work_max) ||
                store(&in, inbound, deadlines);
  Py_XDECREF(in.uncounted_head);
  Py_XDECREF(in.user);
  if (failed) return NULL;
  return Py_BuildValue("nL", (Py_ssize_t)(data.size - reader.rest.size), (long long)work);
}
