/* record.c: the Python type sluice.Record. Numeric fields are converted to Python objects only when
 * they are accessed. */
#include <string.h>

#include "native.h"

struct py_record {
    PyObject_HEAD PyObject *data, *key; /* Python bytes objects */
    uint64_t offset, created_s, time_ms;
    uint32_t shard, sub, subs;
};

static PyTypeObject *record_type;

static PyObject *get_data(PyObject *self, void *closure)
{
    (void)closure;
    return Py_NewRef(((struct py_record *)self)->data);
}

static PyObject *get_key(PyObject *self, void *closure)
{
    (void)closure;
    char *text;
    Py_ssize_t len;
    if (PyBytes_AsStringAndSize(((struct py_record *)self)->key, &text, &len) != 0) {
        return NULL;
    }
    return PyUnicode_DecodeUTF8(text, len, "surrogateescape");
}

static PyObject *get_sequence(PyObject *self, void *closure)
{
    (void)closure;
    const struct py_record *r = (struct py_record *)self;
    char text[SEQNO_TEXT_MAX];
    seqno_format(&(struct seqno){.shard_created_s = r->created_s,
                                 .shard = r->shard,
                                 .offset = r->offset,
                                 .time_s = r->time_ms / 1000},
                 text);
    return PyUnicode_FromString(text);
}

static PyObject *get_sub(PyObject *self, void *closure)
{
    (void)closure;
    return PyLong_FromUnsignedLong(((struct py_record *)self)->sub);
}

static PyObject *get_shard(PyObject *self, void *closure)
{
    (void)closure;
    return PyLong_FromUnsignedLong(((struct py_record *)self)->shard);
}

static PyObject *get_arrival(PyObject *self, void *closure)
{
    (void)closure;
    return PyLong_FromUnsignedLongLong(((struct py_record *)self)->time_ms);
}

static PyGetSetDef members[] = {
    {"data", get_data, NULL, "What was put, as bytes.", NULL},
    {"partition_key", get_key, NULL, "The partition key.", NULL},
    {"sequence_number", get_sequence, NULL, "The record's number, which rises within a shard.",
     NULL},
    {"sub_sequence_number", get_sub, NULL,
     "Its place in the record that a producer packed it into; 0 for all others.", NULL},
    {"shard", get_shard, NULL, "The number of its shard.", NULL},
    {"arrival_ms", get_arrival, NULL, "When it arrived, in milliseconds since 1970.", NULL},
    {NULL, NULL, NULL, NULL, NULL},
};

static PyObject *repr(PyObject *self)
{
    PyObject *key = get_key(self, NULL), *number = get_sequence(self, NULL), *text = NULL;
    if (key != NULL && number != NULL) {
        text = PyUnicode_FromFormat("Record(partition_key=%R, sequence_number=%R, data=%R)", key,
                                    number, ((struct py_record *)self)->data);
    }
    Py_XDECREF(key);
    Py_XDECREF(number);
    return text;
}

static void dealloc(PyObject *self)
{
    struct py_record *r = (struct py_record *)self;
    Py_XDECREF(r->data);
    Py_XDECREF(r->key);
    PyTypeObject *type = Py_TYPE(self);
    freefunc release = (freefunc)PyType_GetSlot(type, Py_tp_free);
    release(self);
    Py_DECREF(type);
}

static PyObject *reject_construction(PyTypeObject *type, PyObject *args, PyObject *kwargs)
{
    (void)type, (void)args, (void)kwargs;
    PyErr_SetString(PyExc_TypeError, "records come from streams");
    return NULL;
}

PyObject *native_record_new(const struct native_record *from)
{
    allocfunc allocate = (allocfunc)PyType_GetSlot(record_type, Py_tp_alloc);
    struct py_record *r = (struct py_record *)allocate(record_type, 0);
    if (r == NULL) {
        return NULL;
    }
    r->data = PyBytes_FromStringAndSize(from->data, (Py_ssize_t)from->data_len);
    r->key = PyBytes_FromStringAndSize(from->key, (Py_ssize_t)from->key_len);
    r->offset = from->offset;
    r->created_s = from->created_s;
    r->time_ms = from->time_ms;
    r->shard = from->shard;
    r->sub = from->sub;
    r->subs = from->subs;
    if (r->data == NULL || r->key == NULL) {
        Py_DECREF(r);
        return NULL;
    }
    return (PyObject *)r;
}

bool native_record_position(PyObject *record, uint64_t *offset, uint32_t *sub, uint32_t *subs)
{
    if (Py_TYPE(record) != record_type) {
        PyErr_SetString(PyExc_TypeError, "a record is expected");
        return false;
    }
    const struct py_record *r = (struct py_record *)record;
    *offset = r->offset;
    *sub = r->sub;
    *subs = r->subs;
    return true;
}

bool native_record_init_type(PyObject *module)
{
    static PyType_Slot slots[] = {
        {Py_tp_doc, "A record of a stream."},
        {Py_tp_getset, members},
        {Py_tp_repr, repr},
        {Py_tp_dealloc, dealloc},
        {Py_tp_new, reject_construction},
        {0, NULL},
    };
    static PyType_Spec spec = {.name = "sluice.Record",
                               .basicsize = sizeof(struct py_record),
                               .flags = Py_TPFLAGS_DEFAULT,
                               .slots = slots};
    record_type = (PyTypeObject *)PyType_FromSpec(&spec);
    return record_type != NULL &&
           PyModule_AddObject(module, "Record", Py_NewRef((PyObject *)record_type)) == 0;
}
