// The module: its table of functions, and what it imports from the Python code.
#include "native.h"

struct Imported py;
struct Attributes attribute;

PyObject *tuple_of(PyObject *class, PyObject *const *items, Py_ssize_t count) {
  for (Py_ssize_t at = 0; at < count; at++)
    if (!items[at]) return NULL;
  PyObject *tuple = ((PyTypeObject *)class)->tp_alloc((PyTypeObject *)class, count);
  if (!tuple) return NULL;
#if PY_VERSION_HEX >= 0x030E0000
  ((PyTupleObject *)tuple)->ob_hash = -1;  // Not computed yet.
#endif
  for (Py_ssize_t at = 0; at < count; at++) PyTuple_SET_ITEM(tuple, at, Py_NewRef(items[at]));
  return tuple;
}

PyObject *size_of(size_t size) {
  static PyObject *shared[FRAME_BYTES_MAX];  // Owned, and made at their first use.
  if (size >= FRAME_BYTES_MAX) return PyLong_FromSize_t(size);
  if (!shared[size]) shared[size] = PyLong_FromSize_t(size);
  return Py_XNewRef(shared[size]);
}

// Whether `class` is a subclass of tuple that was written in Python.
static bool is_named_tuple(PyObject *class) {
  const unsigned long flags = Py_TPFLAGS_TUPLE_SUBCLASS | Py_TPFLAGS_HEAPTYPE | Py_TPFLAGS_BASETYPE;
  return PyType_Check(class) && (((PyTypeObject *)class)->tp_flags & flags) == flags;
}

// (class, fields) -> an instance of the class
PyObject *native_new(PyObject *const *args) {
  if (!is_named_tuple(args[0]) || !PyTuple_Check(args[1]))
    return PyObject_CallMethod((PyObject *)&PyTuple_Type, "__new__", "OO", args[0], args[1]);
  return tuple_of(args[0], PySequence_Fast_ITEMS(args[1]), PyTuple_GET_SIZE(args[1]));
}

#define AS_ENTRY(name, count)                                                               \
  static PyObject *enter_##name(PyObject *module, PyObject *const *args, Py_ssize_t given) { \
    (void)module;                                                                           \
    return given == count ? native_##name(args) : wrong_type(#count " arguments");          \
  }
FUNCTIONS(AS_ENTRY)

#define AS_METHOD(name, count) {#name, (PyCFunction)(void (*)(void))enter_##name, METH_FASTCALL, 0},
static PyMethodDef methods[] = {FUNCTIONS(AS_METHOD){0}};

static PyObject *imported(const char *module_name, const char *name) {
  OWNED module = PyImport_ImportModule(module_name);
  return module ? PyObject_GetAttrString(module, name) : NULL;
}

static PyObject *imported_tuple(const char *module_name, const char *name, const char *expected) {
  OWNED class = imported(module_name, name);
  OWNED fields = class ? PyObject_GetAttrString(class, "_fields") : NULL;
  OWNED space = fields ? PyUnicode_FromString(" ") : NULL;
  OWNED found = space ? PyUnicode_Join(space, fields) : NULL;
  if (!found) return NULL;
  if (is_named_tuple(class) && !PyUnicode_CompareWithASCIIString(found, expected))
    return Py_NewRef(class);
  return PyErr_Format(PyExc_ImportError, "%s has the fields %U, not %s", name, found, expected);
}

static int import_number(const char *module_name, const char *name, int64_t *into) {
  OWNED number = imported(module_name, name);
  return to_number(number, into);
}

#define IMPORT_TUPLE(module, name, fields) \
  if (!(py.name = imported_tuple(module, #name, fields))) return -1;
#define IMPORT_OBJECT(module, name) \
  if (!(py.name = imported(module, #name))) return -1;
#define IMPORT_NUMBER(module, name) \
  if (import_number(module, #name, &py.name)) return -1;
#define INTERN(word) \
  if (!(attribute.word.name = PyUnicode_InternFromString(#word))) return -1;

static int import_all(void) {
  TUPLES(IMPORT_TUPLE)
  OBJECTS(IMPORT_OBJECT)
  NUMBERS(IMPORT_NUMBER)
  ATTRIBUTES(INTERN)
  py.zero = PyLong_FromLong(0);
  py.no_bytes = PyBytes_FromString("");
  py.no_items = PyTuple_New(0);
  return py.zero && py.no_bytes && py.no_items ? find_sha1() : -1;
}

static PyModuleDef definition = {
    PyModuleDef_HEAD_INIT, .m_name = "net.native._native", .m_size = -1, .m_methods = methods};

PyMODINIT_FUNC PyInit__native(void) {
  OWNED module = import_all() ? NULL : PyModule_Create(&definition);
  // `net.native.twins` looks for these digits in the file before it runs any of its code.
  if (!module || PyModule_AddStringConstant(module, "SOURCE_HASH", SOURCE_HASH)) return NULL;
  return Py_NewRef(module);
}
