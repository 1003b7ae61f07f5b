/* extras.c: converts headers, timestamps, null values and Kafka keys. The Python layer passes them
 * around in their packed form (proto/record_extras.h). */
#include <stdlib.h>

#include "native.h"

int native_parse_extras(PyObject *packed, void *out)
{
    char *bytes;
    Py_ssize_t len;
    if (PyBytes_AsStringAndSize(packed, &bytes, &len) != 0) {
        return 0;
    }
    if (!extras_unpack(bytes, (size_t)len, out)) {
        PyErr_SetString(PyExc_ValueError, "the record's extras are malformed");
        return 0;
    }
    return 1;
}

PyObject *native_pack_extras(const struct batch_extras *x)
{
    PyObject *packed = PyBytes_FromStringAndSize(NULL, (Py_ssize_t)extras_packed_size(x));
    if (packed != NULL) {
        extras_pack(x, PyBytes_AsString(packed));
    }
    return packed;
}

PyObject *native_list_headers(const struct batch_extras *x)
{
    PyObject *list = PyList_New(0);
    struct batch_record_header h;
    for (size_t at = 0; list != NULL && batch_headers_next(x, &at, &h);) {
        PyObject *name = PyUnicode_DecodeUTF8(h.name, h.name_len, "surrogateescape");
        PyObject *pair = Py_BuildValue("Ny#", name, h.value, (Py_ssize_t)h.value_len);
        if (pair == NULL || PyList_Append(list, pair) != 0) {
            Py_CLEAR(list);
        }
        Py_XDECREF(pair);
    }
    return list;
}

/* header_encode(name, value or None): returns the bytes of one header. */
static PyObject *header_encode(PyObject *self, PyObject *args)
{
    (void)self;
    const char *name;
    const char *value;
    Py_ssize_t name_len;
    Py_ssize_t value_len;
    if (!PyArg_ParseTuple(args, "y#z#", &name, &name_len, &value, &value_len)) {
        return NULL;
    }
    if (name_len + value_len > BATCH_RECORD_BYTES_MAX) {
        return native_raise(SLUICE_E_TOO_LARGE, NULL);
    }
    const struct batch_record_header h = {name, value, (uint32_t)name_len, (uint32_t)value_len};
    PyObject *bytes = PyBytes_FromStringAndSize(NULL, (Py_ssize_t)batch_headers_size(&h, 1));
    if (bytes != NULL) {
        batch_headers_encode(&h, 1, PyBytes_AsString(bytes));
    }
    return bytes;
}

/* extras_encode(key, is_kafka_key, headers, count, timestamp or None, null_value): returns the
 * partition key and the packed extras. */
static PyObject *extras_encode(PyObject *self, PyObject *args)
{
    (void)self;
    const char *key;
    const char *headers;
    Py_ssize_t key_len;
    Py_ssize_t headers_len;
    int is_kafka_key;
    int null_value;
    PyObject *timestamp;
    struct batch_extras x = {0};
    if (!PyArg_ParseTuple(args, "z#py#IOp", &key, &key_len, &is_kafka_key, &headers, &headers_len,
                          &x.n_headers, &timestamp, &null_value)) {
        return NULL;
    }
    if (key_len + headers_len > BATCH_RECORD_BYTES_MAX) {
        return native_raise(SLUICE_E_TOO_LARGE, NULL);
    }
    x.headers = (const uint8_t *)headers;
    x.headers_len = (uint32_t)headers_len;
    x.null_value = null_value;
    x.has_timestamp = timestamp != Py_None;
    x.timestamp_ms = x.has_timestamp ? PyLong_AsLongLong(timestamp) : 0;
    if (PyErr_Occurred() != NULL) {
        return NULL;
    }
    char digest[BATCH_DIGEST_KEY];
    struct sluice_record r = {.key = key, .key_len = (size_t)key_len};
    if (is_kafka_key) {
        sluice_record_set_kafka_key(&r, &x, key, (size_t)key_len, digest);
    }
    return Py_BuildValue("y#N", r.key, (Py_ssize_t)r.key_len,
                         native_pack_extras(extras_or_null(&x)));
}

PyMethodDef native_extras_methods[] = {
    {"header_encode", header_encode, METH_VARARGS, NULL},
    {"extras_encode", extras_encode, METH_VARARGS, NULL},
    {NULL, NULL, 0, NULL},
};
