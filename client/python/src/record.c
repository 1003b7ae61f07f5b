/* record.c: the Python type sluice.Record. Numeric fields are converted to Python objects only when
 * they are accessed. */
#include <string.h>

#include "client/consumer/consumer.h"
#include "native.h"

struct py_record {
    PyObject_HEAD PyObject *data, *key; /* Python bytes objects */
    PyObject *extras;                   /* packed bytes, or NULL */
    uint64_t offset, created_s, time_ms;
    uint32_t shard, sub, subs;
};

static PyTypeObject *record_type;
static PyObject *restore_function;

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

static struct batch_extras read_extras(PyObject *self)
{
    struct batch_extras x = {0};
    PyObject *packed = ((struct py_record *)self)->extras;
    if (packed != NULL) {
        extras_unpack(PyBytes_AsString(packed), (size_t)PyBytes_Size(packed), &x);
    }
    return x;
}

static PyObject *get_headers(PyObject *self, void *closure)
{
    (void)closure;
    const struct batch_extras x = read_extras(self);
    return native_list_headers(&x);
}

static PyObject *get_timestamp(PyObject *self, void *closure)
{
    (void)closure;
    const struct batch_extras x = read_extras(self);
    return x.has_timestamp ? PyLong_FromLongLong(x.timestamp_ms) : Py_NewRef(Py_None);
}

static PyObject *get_null_value(PyObject *self, void *closure)
{
    (void)closure;
    return PyBool_FromLong(read_extras(self).null_value);
}

static PyObject *get_kafka_key(PyObject *self, void *closure)
{
    (void)closure;
    PyObject *key = ((struct py_record *)self)->key;
    const struct batch_record stored = {.key = (const uint8_t *)PyBytes_AsString(key),
                                        .key_len = (uint32_t)PyBytes_Size(key)};
    const struct batch_extras x = read_extras(self);
    uint32_t len = 0;
    const uint8_t *bytes = batch_kafka_key(&stored, &x, &len);
    return Py_BuildValue("y#", bytes, (Py_ssize_t)len);
}

static PyGetSetDef members[] = {
    {"data", get_data, NULL, "The record's data, as bytes.", NULL},
    {"partition_key", get_key, NULL, "The partition key.", NULL},
    {"sequence_number", get_sequence, NULL, "The sequence number, which increases within a shard.",
     NULL},
    {"sub_sequence_number", get_sub, NULL,
     "The index within an aggregated record; 0 if the record was not aggregated.", NULL},
    {"shard", get_shard, NULL, "The shard number.", NULL},
    {"arrival_ms", get_arrival, NULL, "Arrival time, in milliseconds since the Unix epoch.", NULL},
    {"headers", get_headers, NULL, "The headers, as a list of (name, bytes or None).", NULL},
    {"timestamp_ms", get_timestamp, NULL, "The producer's timestamp, or None.", NULL},
    {"null_value", get_null_value, NULL, "True for a Kafka tombstone, whose data is empty.", NULL},
    {"kafka_key", get_kafka_key, NULL, "The key that Kafka clients see: bytes or None.", NULL},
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
    Py_XDECREF(r->extras);
    PyTypeObject *type = Py_TYPE(self);
    freefunc release = (freefunc)PyType_GetSlot(type, Py_tp_free);
    release(self);
    Py_DECREF(type);
}

static PyObject *reject_construction(PyTypeObject *type, PyObject *args, PyObject *kwargs)
{
    (void)type, (void)args, (void)kwargs;
    PyErr_SetString(PyExc_TypeError,
                    "Record objects cannot be created directly; read them from a stream");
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
    r->extras = from->extras != NULL ? native_pack_extras(from->extras) : NULL;
    if (r->data == NULL || r->key == NULL || (from->extras != NULL && r->extras == NULL)) {
        Py_DECREF(r);
        return NULL;
    }
    return (PyObject *)r;
}

/* Record.__reduce__(), for pickle and copy. Stored pickles depend on the name and the arguments of
 * record_restore(). */
static PyObject *reduce_record(PyObject *self, PyObject *unused)
{
    (void)unused;
    const struct py_record *r = (struct py_record *)self;
    return Py_BuildValue(r->extras != NULL ? "O(OOKKKIIIO)" : "O(OOKKKIII)", restore_function,
                         r->key, r->data, (unsigned long long)r->offset,
                         (unsigned long long)r->created_s, (unsigned long long)r->time_ms, r->shard,
                         r->sub, r->subs, r->extras);
}

static PyObject *record_restore(PyObject *self, PyObject *args)
{
    (void)self;
    struct native_record r;
    struct batch_extras extras = {0};
    const char *key, *data;
    Py_ssize_t key_len, data_len;
    unsigned long long offset, created_s, time_ms;
    if (!PyArg_ParseTuple(args, "y#y#KKKIII|O&", &key, &key_len, &data, &data_len, &offset,
                          &created_s, &time_ms, &r.shard, &r.sub, &r.subs, native_parse_extras,
                          &extras)) {
        return NULL;
    }
    r.extras = extras_or_null(&extras);
    r.key = key;
    r.key_len = (size_t)key_len;
    r.data = data;
    r.data_len = (size_t)data_len;
    r.offset = offset;
    r.created_s = created_s;
    r.time_ms = time_ms;
    return native_record_new(&r);
}

bool native_record_position(PyObject *record, uint32_t shard, struct sluice_consumer_record *out)
{
    if (Py_TYPE(record) != record_type) {
        PyErr_SetString(PyExc_TypeError, "expected a Record");
        return false;
    }
    const struct py_record *r = (struct py_record *)record;
    if (r->shard != shard) {
        native_raise(SLUICE_E_INVALID, "cannot checkpoint a record of another shard");
        return false;
    }
    *out = (struct sluice_consumer_record){.offset = r->offset, .sub = r->sub, .subs = r->subs};
    return true;
}

bool native_record_init_type(PyObject *module)
{
    static PyMethodDef methods[] = {{"__reduce__", reduce_record, METH_NOARGS, NULL}, {0}};
    static PyMethodDef functions[] = {{"record_restore", record_restore, METH_VARARGS, NULL}, {0}};
    static PyType_Slot slots[] = {
        {Py_tp_doc, "A record of a stream."},
        {Py_tp_getset, members},
        {Py_tp_methods, methods},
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
    if (record_type == NULL || PyModule_AddFunctions(module, functions) != 0) {
        return false;
    }
    restore_function = PyObject_GetAttrString(module, "record_restore");
    return restore_function != NULL &&
           PyModule_AddObject(module, "Record", Py_NewRef((PyObject *)record_type)) == 0;
}
