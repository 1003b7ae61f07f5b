/* transform.c: puts the records that a Python transformation returns into the target stream. */
#include <stdlib.h>
#include <string.h>

#include "client/transform/transform.h"
#include "native.h"

struct py_transform_output {
    Py_ssize_t input_index; /* index of the input record that this output was derived from */
    struct sluice_record record;
    struct hash128 hash;
    struct batch_extras extras;
};

/* Parses the tuple (input index, key or None, data, hash key or None, extras) into *o, which then
 * points into the tuple's objects. Returns false with an exception set on error. */
static bool read_output(PyObject *tuple, size_t records, struct py_transform_output *o)
{
    const char *key, *data, *hash;
    Py_ssize_t key_len, data_len, hash_len;
    if (!PyArg_ParseTuple(tuple, "nz#y#z#O&", &o->input_index, &key, &key_len, &data, &data_len,
                          &hash, &hash_len, native_parse_extras, &o->extras)) {
        return false;
    }
    if (o->input_index < 0 || (size_t)o->input_index >= records ||
        (hash != NULL && hash_len != sizeof o->hash.b)) {
        native_raise(SLUICE_E_INVALID, "an explicit hash key must be an unsigned 128-bit integer");
        return false;
    }
    o->record = (struct sluice_record){.key = key,
                                       .key_len = key != NULL ? (size_t)key_len : 0,
                                       .data = data,
                                       .data_len = (size_t)data_len};
    if (hash != NULL) {
        memcpy(o->hash.b, hash, sizeof o->hash.b);
        o->record.hash = &o->hash;
    }
    return true;
}

static int put_all(struct sluice_consumer_shard *s, const struct sluice_consumer_records *r,
                   const struct py_transform_output *v, size_t n)
{
    int code = 0;
    for (size_t i = 0; i < n && code == 0; i++) {
        code = sluice_transform_of(s, &r->v[v[i].input_index]);
        code = code == 0 ? sluice_transform_put_extras(s, &v[i].record, &v[i].extras) : code;
    }
    return code;
}

/* Puts a Python list of output tuples into the target stream. Returns false with an exception set
 * on error. */
static bool put_list(struct sluice_consumer_shard *s, const struct sluice_consumer_records *r,
                     PyObject *list)
{
    Py_ssize_t n = PyList_Size(list);
    struct py_transform_output *v = n > 0 ? calloc((size_t)n, sizeof *v) : NULL;
    bool good = n == 0 || v != NULL || (n > 0 && PyErr_NoMemory() != NULL);
    for (Py_ssize_t i = 0; good && i < n; i++) {
        good = read_output(PyList_GetItem(list, i), r->n, &v[i]);
    }
    if (good && n > 0) {
        int code;
        Py_BEGIN_ALLOW_THREADS
        /* May block until there is buffer space. The list keeps the data alive. */
        code = put_all(s, r, v, (size_t)n);
        Py_END_ALLOW_THREADS
        good = code == 0;
        if (!good) {
            native_raise(code, NULL);
        }
    }
    free(v);
    return good && n >= 0;
}

int native_transform(struct sluice_consumer_shard *s, const struct sluice_consumer_records *r)
{
    PyGILState_STATE gil = PyGILState_Ensure();
    PyObject *list = native_shard_call(s, "transform", r);
    int code = list != NULL && put_list(s, r, list) ? 0 : native_shard_failed(s);
    Py_XDECREF(list);
    PyGILState_Release(gil);
    return code;
}
