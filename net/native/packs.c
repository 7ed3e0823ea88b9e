// Commands to the bytes of a pack and back. `core/model/codec.py` describes the layout.
#include "native.h"

enum { PUT_KIND = 1, TXN_KIND = 3, RANGE_KIND = 10, AUTHENTICATED_KIND = 32 };

// The fields of a range after the size of its key, where all have their default.
static const uint8_t ZEROS[55];
static const Span PLAIN_RANGE = {ZEROS, sizeof ZEROS};

typedef struct {
  uint64_t origin, sequence;
  bool has_user;
  uint64_t auth_revision;
  Span user;
  Write write;
} Proposal;

// Whether a command is a usual write, with or without its user. Sets no exception.
static bool is_usual(PyObject *command, Proposal *into) {
  into->has_user = IS_TUPLE(command, AuthenticatedCommand, 3);
  if (!into->has_user) return is_usual_write(command, &into->write);
  PyObject *user = ITEM(command, 0);
  int64_t revision;
  if (!PyUnicode_CheckExact(user) || !is_number(ITEM(command, 1), &revision) || revision < 0)
    return false;
  Py_ssize_t size;
  const char *name = PyUnicode_AsUTF8AndSize(user, &size);
  if (!name) {
    PyErr_Clear();  // The twin raises it again.
    return false;
  }
  into->auth_revision = (uint64_t)revision;
  into->user = (Span){(const uint8_t *)name, (size_t)size};
  return is_usual_write(ITEM(command, 2), &into->write);
}

static void write_proposal(Writer *writer, const Proposal *proposal) {
  const Write *write = &proposal->write;
  const uint8_t kind = write->is_conditional ? TXN_KIND : PUT_KIND;
  write_byte(writer, proposal->has_user ? AUTHENTICATED_KIND : kind);
  write_fixed(writer, 8, proposal->origin);
  write_fixed(writer, 8, proposal->sequence);
  if (proposal->has_user) {
    write_fixed(writer, 8, proposal->auth_revision);
    write_fixed(writer, 4, proposal->user.size);
    write_span(writer, proposal->user);
    write_byte(writer, kind);
  }
  if (write->is_conditional) {
    write_fixed(writer, 4, 1);  // Compares.
    write_fixed(writer, 4, 1);  // Operations on success.
    write_fixed(writer, 4, write->reads_on_failure);
    write_byte(writer, EQUAL);
    write_byte(writer, MOD);
    write_byte(writer, 0);  // The operand is a number.
    write_fixed(writer, 4, write->key.size);
    write_fixed(writer, 4, 0);  // Size of the range's end.
    write_span(writer, write->key);
    write_fixed(writer, 8, (uint64_t)write->mod_revision);
    write_byte(writer, PUT_KIND);
  }
  write_fixed(writer, 8, (uint64_t)write->lease);
  write_byte(writer, 0);  // Flags.
  write_fixed(writer, 4, write->key.size);
  write_fixed(writer, 4, write->value.size);
  write_span(writer, write->key);
  write_span(writer, write->value);
  if (write->reads_on_failure) {
    write_byte(writer, RANGE_KIND);
    write_fixed(writer, 4, write->key.size);
    write_span(writer, PLAIN_RANGE);
    write_span(writer, write->key);
  }
}

// Reads a transaction up to the fields of its put; returns the key of its compare.
static Span read_condition(Reader *reader, Write *into) {
  expect_fixed(reader, 4, 1);
  expect_fixed(reader, 4, 1);
  uint64_t failures = read_fixed(reader, 4);
  if (failures > 1) reader->failed = true;
  into->reads_on_failure = failures;
  expect_fixed(reader, 1, EQUAL);
  expect_fixed(reader, 1, MOD);
  expect_fixed(reader, 1, 0);
  uint64_t key_size = read_fixed(reader, 4);
  expect_fixed(reader, 4, 0);
  Span key = read_span(reader, key_size);
  into->mod_revision = (int64_t)read_fixed(reader, 8);
  expect_fixed(reader, 1, PUT_KIND);
  return key;
}

// Returns whether the bytes are what `write_proposal` writes.
static bool read_proposal(Span command, Proposal *into) {
  Reader reader = reader_of(command);
  Write *write = &into->write;
  uint64_t kind = read_fixed(&reader, 1);
  into->origin = read_fixed(&reader, 8);
  into->sequence = read_fixed(&reader, 8);
  into->has_user = kind == AUTHENTICATED_KIND;
  if (into->has_user) {
    into->auth_revision = read_fixed(&reader, 8);
    into->user = read_span(&reader, read_fixed(&reader, 4));
    kind = read_fixed(&reader, 1);
  }
  if (kind != TXN_KIND && kind != PUT_KIND) return false;
  *write = (Write){.is_conditional = kind == TXN_KIND};
  Span compared = write->is_conditional ? read_condition(&reader, write) : (Span){0};
  write->lease = (int64_t)read_fixed(&reader, 8);
  expect_fixed(&reader, 1, 0);
  uint64_t key_size = read_fixed(&reader, 4);
  uint64_t value_size = read_fixed(&reader, 4);
  write->key = read_span(&reader, key_size);
  write->value = read_span(&reader, value_size);
  if (write->is_conditional && !are_equal(compared, write->key)) return false;
  if (write->reads_on_failure) {
    expect_fixed(&reader, 1, RANGE_KIND);
    expect_fixed(&reader, 4, key_size);
    if (!are_equal(read_span(&reader, PLAIN_RANGE.size), PLAIN_RANGE)) return false;
    if (!are_equal(read_span(&reader, key_size), write->key)) return false;
  }
  return is_done(&reader);
}

// (proposal_id, command) -> bytes
PyObject *native_encode(PyObject *const *args) {
  PyObject *id = args[0];
  Proposal proposal;
  if (!PyTuple_Check(id) || PyTuple_GET_SIZE(id) != 2 || !is_usual(args[1], &proposal))
    return PyObject_Vectorcall(py.encode, args, 2, NULL);
  if (to_unsigned(ITEM(id, 0), &proposal.origin) || to_unsigned(ITEM(id, 1), &proposal.sequence))
    return NULL;
  Writer writer = counter();
  write_proposal(&writer, &proposal);
  if (writer.size > UINT32_MAX) return PyObject_Vectorcall(py.encode, args, 2, NULL);
  OWNED bytes = begin_bytes(writer.size, &writer);
  write_proposal(&writer, &proposal);
  return finished(bytes, &writer);
}

static PyObject *proposed_of(PyObject *origin, PyObject *sequence, PyObject *command) {
  OWNED id = untracked(TUPLE(ProposalId, origin, sequence));
  return untracked(TUPLE(Proposed, id, command));
}

// Writes a Propose after its size: its payload, or without one its command.
static int write_effect(Writer *writer, PyObject *effect, PyObject *origin) {
  Span payload;
  Proposal proposal;
  if (to_span(IS_TUPLE(effect, Propose, 3) ? ITEM(effect, 1) : wrong_type("a Propose"), &payload))
    return -1;
  Writer size_field = *writer;
  write_fixed(writer, 4, 0);
  OWNED encoded = NULL;
  if (!payload.size && is_usual(ITEM(effect, 2), &proposal)) {
    if (to_unsigned(origin, &proposal.origin) || to_unsigned(ITEM(effect, 0), &proposal.sequence))
      return -1;
    write_proposal(writer, &proposal);
  } else if (!payload.size) {
    encoded = PyObject_CallFunction(py.encode, "(OO)O", origin, ITEM(effect, 0), ITEM(effect, 2));
    if (to_span(encoded, &payload)) return -1;
  }
  write_span(writer, payload);
  write_fixed(&size_field, 4, writer->size - size_field.size - 4);
  return 0;
}

// (batch, origin) -> (pack, commands)
PyObject *native_make_pack(PyObject *const *args) {
  PyObject *origin = args[1];
  OWNED batch = PyList_Check(args[0]) ? PyList_AsTuple(args[0]) : wrong_type("a list");
  if (!batch) return NULL;
  Py_ssize_t count = 0;
  size_t size = 0;
  Writer writer = counter();
  for (; count < PyTuple_GET_SIZE(batch) && count < py.PACK_COMMANDS_MAX; count++) {
    if (write_effect(&writer, ITEM(batch, count), origin)) return NULL;
    if (count && writer.size - 4 * (size_t)(count + 1) > (size_t)py.PACK_BYTES_MAX) break;
    size = writer.size;
  }
  OWNED bytes = begin_bytes(1 + size, &writer);
  OWNED commands = bytes ? PyList_New(0) : NULL;
  if (!commands) return NULL;
  write_byte(&writer, (uint8_t)py.PACK_VERSION);
  for (Py_ssize_t at = 0; at < count; at++) {
    PyObject *effect = ITEM(batch, at);
    if (write_effect(&writer, effect, origin)) return NULL;
    OWNED proposed = proposed_of(origin, ITEM(effect, 0), ITEM(effect, 2));
    if (!proposed || PyList_Append(commands, proposed)) return NULL;
  }
  OWNED pack = finished(bytes, &writer);
  return pack ? PyTuple_Pack(2, pack, commands) : NULL;
}

static PyObject *decode_by_twin(Span command) {
  OWNED bytes = bytes_of(command);
  return bytes ? PyObject_CallOneArg(py.decode, bytes) : NULL;
}

static PyObject *decode_command(Span command) {
  Proposal proposal;
  if (!read_proposal(command, &proposal)) return decode_by_twin(command);
  OWNED user = NULL;
  if (proposal.has_user) {
    user = PyUnicode_DecodeUTF8((const char *)proposal.user.start, (Py_ssize_t)proposal.user.size,
                                NULL);
    if (!user) {
      PyErr_Clear();  // The twin says why.
      return decode_by_twin(command);
    }
  }
  OWNED origin = PyLong_FromUnsignedLongLong(proposal.origin);
  OWNED sequence = PyLong_FromUnsignedLongLong(proposal.sequence);
  OWNED decoded = command_of(&proposal.write);
  if (user) {
    OWNED revision = PyLong_FromUnsignedLongLong(proposal.auth_revision);
    Py_XSETREF(decoded, untracked(TUPLE(AuthenticatedCommand, user, revision, decoded)));
  }
  return proposed_of(origin, sequence, decoded);
}

// (pack) -> list[Proposed]
PyObject *native_decode_pack(PyObject *const *args) {
  Reader reader = {0};
  if (!is_bytes(args[0], &reader.rest) || !skip_byte(&reader, (uint8_t)py.PACK_VERSION))
    return PyObject_CallOneArg(py.decode_pack, args[0]);
  OWNED commands = PyList_New(0);
  while (commands && reader.rest.size) {
    Span command = read_span(&reader, read_fixed(&reader, 4));
    if (reader.failed) return PyObject_CallOneArg(py.decode_pack, args[0]);  // It says why.
    OWNED proposed = decode_command(command);
    if (!proposed || PyList_Append(commands, proposed)) return NULL;
  }
  return Py_XNewRef(commands);
}
