// Reads and writes attributes. Slots are reached by their offset, as the interpreter does it.
#include "native.h"

#include <structmember.h>

// Returns the offset of a writable slot in the instances of a class; 0 for any other attribute.
static Py_ssize_t find_slot(PyTypeObject *class, PyObject *name) {
  if (class->tp_getattro != PyObject_GenericGetAttr || class->tp_setattro != PyObject_GenericSetAttr)
    return 0;
  OWNED found = PyObject_GetAttr((PyObject *)class, name);
  if (!found) PyErr_Clear();  // The general way follows, and reports what is wrong.
  if (!found || !Py_IS_TYPE(found, &PyMemberDescr_Type)) return 0;
  const PyMemberDef *member = ((PyMemberDescrObject *)found)->d_member;
  bool is_slot = member->type == T_OBJECT_EX && !member->flags;
  return is_slot && PyType_IsSubtype(class, PyDescr_TYPE(found)) ? member->offset : 0;
}

static PyObject **slot_of(PyObject *owner, Attribute *wanted) {
  PyObject *class = (PyObject *)Py_TYPE(owner);
  int place = wanted->seen[0].class != class;
  if (wanted->seen[place].class != class) {
    OWNED kept = Py_NewRef(class);
    Py_ssize_t offset = PyErr_Occurred() ? 0 : find_slot((PyTypeObject *)class, wanted->name);
    OWNED dropped = wanted->seen[1].class;
    wanted->seen[1] = wanted->seen[0];
    wanted->seen[0].class = Py_NewRef(kept);
    wanted->seen[0].offset = offset;
    return NULL;
  }
  Py_ssize_t offset = wanted->seen[place].offset;
  return offset ? (PyObject **)((char *)owner + offset) : NULL;
}

PyObject *get_attribute(PyObject *owner, Attribute *wanted) {
  if (!owner) return NULL;
  PyObject **slot = slot_of(owner, wanted);
  return slot && *slot ? Py_NewRef(*slot) : PyObject_GetAttr(owner, wanted->name);
}

int set_attribute(PyObject *owner, Attribute *wanted, PyObject *value) {
  PyObject **slot = slot_of(owner, wanted);
  if (!slot) return PyObject_SetAttr(owner, wanted->name, value);
  Py_XSETREF(*slot, Py_NewRef(value));
  return 0;
}
