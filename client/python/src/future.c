/* future.c: the type PutState, the base class of sluice.PutFuture.
 *
 * A concurrent.futures.Future costs ten times as much as a put. A PutFuture therefore starts
 * *compact*: it stores its acknowledgement and one callback here. It *expands* into a complete
 * Future only if a program needs more, for example to wait for it (sluice/_results.py).
 *
 * The GIL makes each function atomic, so exactly one of two things happens first: the future is
 * acknowledged here, or it expands and gets its outcome from Python. */
#include "native.h"

#include <structmember.h>

struct py_future {
    PyObject ob_base;
    PyObject *stream, *record, *callback; /* each may be NULL */
    unsigned long thread;                 /* threading.get_ident() of the put's caller */
    char compact;                         /* pending, and not expanded */
    char acknowledged;
    struct native_acknowledgement result;
};

static PyTypeObject *state_type;

PyObject *native_future_create(PyObject *type, PyObject *stream, PyObject *record)
{
    if (!PyType_Check(type) || !PyType_IsSubtype((PyTypeObject *)type, state_type)) {
        PyErr_SetString(PyExc_TypeError, "expected a subclass of PutState");
        return NULL;
    }
    struct py_future *f = (struct py_future *)PyType_GenericAlloc((PyTypeObject *)type, 0);
    if (f != NULL) {
        f->stream = Py_NewRef(stream);
        f->record = Py_NewRef(record);
        f->thread = PyThread_get_thread_ident();
        f->compact = true;
    }
    return (PyObject *)f;
}

bool native_future_is_compact(PyObject *future)
{
    return PyObject_TypeCheck(future, state_type) && ((struct py_future *)future)->compact;
}

bool native_future_acknowledge(PyObject *future, const struct native_acknowledgement *result)
{
    struct py_future *f = (struct py_future *)future;
    PyObject *callback = f->callback;
    f->callback = NULL;
    f->result = *result;
    f->compact = false;
    f->acknowledged = true;
    Py_CLEAR(f->record);
    if (callback == NULL) {
        return true;
    }
    PyObject *returned = PyObject_CallFunctionObjArgs(callback, future, NULL);
    bool ok = returned != NULL;
    Py_XDECREF(returned);
    Py_DECREF(callback);
    return ok;
}

PyObject *native_acknowledgement_fields(const struct native_acknowledgement *a)
{
    char sequence[SEQNO_TEXT_MAX];
    seqno_format(&(struct seqno){.shard_created_s = a->shard_created_s,
                                 .shard = a->shard,
                                 .offset = a->offset,
                                 .time_s = a->time_ms / 1000},
                 sequence);
    return Py_BuildValue("IsKIO", (unsigned)a->shard, sequence, (unsigned long long)a->time_ms,
                         a->attempts, a->duplicate ? Py_True : Py_False);
}

static PyObject *get_result_fields(PyObject *self, PyObject *unused)
{
    (void)unused;
    return native_acknowledgement_fields(&((struct py_future *)self)->result);
}

static PyObject *add_done_callback(PyObject *self, PyObject *const *args, Py_ssize_t n,
                                   PyObject *names)
{
    struct py_future *f = (struct py_future *)self;
    Py_ssize_t named = names != NULL ? PyTuple_Size(names) : 0;
    if (n + named != 1 ||
        (named == 1 && PyUnicode_CompareWithASCIIString(PyTuple_GetItem(names, 0), "fn") != 0)) {
        PyErr_SetString(PyExc_TypeError, "add_done_callback() takes one argument, fn");
        return NULL;
    }
    if (!f->compact || f->callback != NULL) {
        return PyObject_CallMethod(self, "_add_expanded_callback", "(O)", args[0]);
    }
    f->callback = Py_NewRef(args[0]);
    Py_RETURN_NONE;
}

static int traverse_future(PyObject *self, visitproc visit, void *arg)
{
    struct py_future *f = (struct py_future *)self;
    PyObject *const references[] = {(PyObject *)Py_TYPE(self), f->stream, f->record, f->callback};
    for (size_t i = 0; i < sizeof references / sizeof(PyObject *); i++) {
        Py_VISIT(references[i]);
    }
    return 0;
}

static int clear_future(PyObject *self)
{
    struct py_future *f = (struct py_future *)self;
    Py_CLEAR(f->stream);
    Py_CLEAR(f->record);
    Py_CLEAR(f->callback);
    return 0;
}

static void free_future(PyObject *self)
{
    PyTypeObject *type = Py_TYPE(self);
    PyObject_GC_UnTrack(self);
    clear_future(self);
    PyObject_GC_Del(self);
    Py_DECREF(type);
}

/* future_create(type, stream, record): returns a compact future. */
static PyObject *future_create(PyObject *self, PyObject *args)
{
    (void)self;
    PyObject *type, *stream, *record;
    return PyArg_ParseTuple(args, "OOO", &type, &stream, &record)
               ? native_future_create(type, stream, record)
               : NULL;
}

bool native_future_init_type(PyObject *module)
{
    static PyMemberDef members[] = {
        {"_stream", T_OBJECT, offsetof(struct py_future, stream), READONLY, NULL},
        {"_record", T_OBJECT, offsetof(struct py_future, record), 0, NULL},
        {"_callback", T_OBJECT, offsetof(struct py_future, callback), READONLY, NULL},
        {"_thread", T_ULONG, offsetof(struct py_future, thread), READONLY, NULL},
        {"_compact", T_BOOL, offsetof(struct py_future, compact), 0, NULL},
        {"_acknowledged", T_BOOL, offsetof(struct py_future, acknowledged), READONLY, NULL},
        {0},
    };
    static PyMethodDef methods[] = {
        {"_get_result_fields", get_result_fields, METH_NOARGS, NULL},
        {"add_done_callback", NATIVE_FAST_FUNCTION(add_done_callback),
         METH_FASTCALL | METH_KEYWORDS, "Calls fn(future) when the future is done."},
        {0},
    };
    static PyMethodDef functions[] = {{"future_create", future_create, METH_VARARGS, NULL}, {0}};
    static PyType_Slot slots[] = {
        {Py_tp_members, members},          {Py_tp_methods, methods},
        {Py_tp_traverse, traverse_future}, {Py_tp_clear, clear_future},
        {Py_tp_dealloc, free_future},      {0, NULL},
    };
    static PyType_Spec spec = {.name = "sluice._native.PutState",
                               .basicsize = sizeof(struct py_future),
                               .flags =
                                   Py_TPFLAGS_DEFAULT | Py_TPFLAGS_BASETYPE | Py_TPFLAGS_HAVE_GC,
                               .slots = slots};
    state_type = (PyTypeObject *)PyType_FromSpec(&spec);
    return state_type != NULL && PyModule_AddFunctions(module, functions) == 0 &&
           PyModule_AddObjectRef(module, "PutState", (PyObject *)state_type) == 0;
}
