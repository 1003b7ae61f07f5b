/* client.c: stream management and simple blocking puts and reads. The Python layer ensures that
 * only one thread uses a handle at a time. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "client/common/stream_readers.h"
#include "native.h"
#include "proto/internal_stream.h"

enum { READ_BATCH_MAX = 1000 }; /* maximum number of records passed to Python in one callback */

static const char capsule_name[] = "sluice client";

struct py_client {
    struct sluice *sluice;
}; /* `sluice` is NULL once the client is closed */

static void client_destroy(PyObject *capsule)
{
    struct py_client *c = PyCapsule_GetPointer(capsule, capsule_name);
    if (c->sluice != NULL) {
        sluice_disconnect(c->sluice);
    }
    free(c);
}

static struct sluice *get_connection(PyObject *capsule)
{
    struct py_client *c = PyCapsule_GetPointer(capsule, capsule_name);
    if (c != NULL && c->sluice == NULL) {
        native_raise(SLUICE_E_SHUTTING_DOWN, "the client is closed");
    }
    return c != NULL ? c->sluice : NULL;
}

/* Runs Python's signal handlers during a blocking call. Returns true, with the exception set, if
 * one has raised it. */
static bool signal_has_raised(void *user)
{
    (void)user;
    PyGILState_STATE gil = PyGILState_Ensure();
    bool raised = PyErr_Occurred() != NULL || PyErr_CheckSignals() != 0;
    PyGILState_Release(gil);
    return raised;
}

static PyObject *client_open(PyObject *self, PyObject *args)
{
    (void)self;
    const char *name;
    struct sluice_client_options o = {0};
    struct profile profile;
    if (!PyArg_ParseTuple(args, "zz", &o.endpoints, &name) ||
        !native_load_profile(&profile, name, &o)) {
        return NULL;
    }
    struct py_client *c = calloc(1, sizeof *c);
    if (c == NULL) {
        profile_free(&profile);
        return PyErr_NoMemory();
    }
    int code = sluice_connect_with(&o, &c->sluice);
    profile_free(&profile);
    if (code != 0) {
        free(c);
        return native_raise(code, NULL);
    }
    sluice_set_interrupt(c->sluice, signal_has_raised, NULL);
    return PyCapsule_New(c, capsule_name, client_destroy);
}

static PyObject *client_close(PyObject *self, PyObject *capsule)
{
    (void)self;
    struct py_client *c = PyCapsule_GetPointer(capsule, capsule_name);
    if (c == NULL) {
        return NULL;
    }
    if (c->sluice != NULL) {
        sluice_disconnect(c->sluice);
        c->sluice = NULL;
    }
    Py_RETURN_NONE;
}

/* Raises the exception for `code`. Adds the stream's name to not-found and already-exists errors if
 * the node sent no detail. Returns NULL. */
static PyObject *raise_stream_error(const struct sluice *s, const char *stream, int code)
{
    const char *message = sluice_message(s);
    char text[SLUICE_MESSAGE_MAX];
    bool has_detail = message[0] != '\0' && strcmp(message, sluice_error_text(code)) != 0;
    if (!has_detail && (code == SLUICE_E_NOT_FOUND || code == SLUICE_E_EXISTS)) {
        snprintf(text, sizeof text,
                 code == SLUICE_E_EXISTS ? "stream '%.249s' already exists"
                                         : "there is no stream '%.249s'",
                 stream);
        message = text;
    }
    return native_raise_outcome(code, message, sluice_last_outcome(s));
}

/* Sends a request with the GIL released. Returns the reply, which the caller frees, or NULL with an
 * exception set. */
static ProtobufCMessage *send_request(struct sluice *s, const char *stream, enum frame_kind kind,
                                      const ProtobufCMessage *message)
{
    ProtobufCMessage *reply = NULL;
    int code;
    Py_BEGIN_ALLOW_THREADS
    code = sluice_request(s, kind, message, NULL, &reply);
    Py_END_ALLOW_THREADS
    if (PyErr_Occurred() != NULL) {
        if (reply != NULL) {
            protobuf_c_message_free_unpacked(reply, NULL);
        }
        return NULL;
    }
    if (code != 0) {
        raise_stream_error(s, stream, code);
        return NULL;
    }
    return reply;
}

static PyObject *stream_create(PyObject *self, PyObject *args)
{
    (void)self;
    PyObject *capsule;
    Sluice__StreamCreate m = SLUICE__STREAM_CREATE__INIT;
    int on_demand;
    if (!PyArg_ParseTuple(args, "OsIpI", &capsule, &m.name, &m.shards, &on_demand,
                          &m.retention_hours)) {
        return NULL;
    }
    m.on_demand = on_demand;
    struct sluice *s = get_connection(capsule);
    ProtobufCMessage *reply =
        s != NULL ? send_request(s, m.name, FRAME_STREAM_CREATE, &m.base) : NULL;
    if (reply == NULL) {
        return NULL;
    }
    protobuf_c_message_free_unpacked(reply, NULL);
    Py_RETURN_NONE;
}

static void wait_for_request(const struct series_request *r)
{
    usleep(r->delay_ms * 1000);
}

/* Checks a deletion as the command line does. Returns false with an exception set. */
static bool check_deletion(struct sluice *s, const Sluice__StreamDelete *m)
{
    bool is_application = internal_stream_is(m->name, INTERNAL_APPLICATION);
    if (m->force && !is_application) {
        return true;
    }
    struct readers_check *check = readers_check_open("", m->name,
                                                     !is_application ? READERS_ALL
                                                     : m->force      ? READERS_PROTECTION
                                                                     : READERS_INSTANCES);
    Py_BEGIN_ALLOW_THREADS
    request_series_run(readers_check_series(check), s, wait_for_request);
    Py_END_ALLOW_THREADS
    const struct stream_readers *found = readers_check_result(check);
    struct strbuf refusal = {0};
    if (PyErr_Occurred() == NULL &&
        readers_prevent_deletion(found, is_application ? "application" : "stream",
                                 internal_stream_key(m->name), &refusal)) {
        strbuf_puts(&refusal, found->protected_table == NULL ? ", or pass force=True" : "");
        native_raise(SLUICE_E_REFUSED, refusal.data);
    }
    strbuf_free(&refusal);
    readers_check_close(check);
    return PyErr_Occurred() == NULL;
}

static PyObject *stream_delete(PyObject *self, PyObject *args)
{
    (void)self;
    PyObject *capsule;
    Sluice__StreamDelete m = SLUICE__STREAM_DELETE__INIT;
    if (!PyArg_ParseTuple(args, "Osp", &capsule, &m.name, &m.force)) {
        return NULL;
    }
    struct sluice *s = get_connection(capsule);
    ProtobufCMessage *reply = s != NULL && check_deletion(s, &m)
                                  ? send_request(s, m.name, FRAME_STREAM_DELETE, &m.base)
                                  : NULL;
    if (reply == NULL) {
        return NULL;
    }
    protobuf_c_message_free_unpacked(reply, NULL);
    Py_RETURN_NONE;
}

static const char *status_name(const Sluice__StreamInfo *i)
{
    static const char *const names[] = {"CREATING", "ACTIVE", "UPDATING", "DELETING"};
    return (unsigned)i->status < sizeof names / sizeof *names ? names[i->status] : "UNKNOWN";
}

static PyObject *shard_info(const Sluice__ShardInfo *s)
{
    PyObject *parents = PyTuple_New((Py_ssize_t)s->n_parents);
    for (size_t i = 0; parents != NULL && i < s->n_parents; i++) {
        PyTuple_SetItem(parents, (Py_ssize_t)i, PyLong_FromUnsignedLong(s->parents[i]));
    }
    return parents == NULL
               ? NULL
               : Py_BuildValue("IOy#y#N", s->shard, s->open ? Py_True : Py_False,
                               s->hash_first.data, (Py_ssize_t)s->hash_first.len, s->hash_last.data,
                               (Py_ssize_t)s->hash_last.len, parents);
}

/* Returns a stream's description as the tuple (name, status, on demand, retention in hours, open
 * shards, creation time, shards). */
static PyObject *stream_info(const Sluice__StreamInfo *i)
{
    PyObject *shards = PyList_New(0);
    for (size_t k = 0; shards != NULL && k < i->n_shards; k++) {
        PyObject *one = shard_info(i->shards[k]);
        if (one == NULL || PyList_Append(shards, one) != 0) {
            Py_CLEAR(shards);
        }
        Py_XDECREF(one);
    }
    return shards == NULL
               ? NULL
               : Py_BuildValue("ssOIIKN", i->name, status_name(i),
                               i->on_demand ? Py_True : Py_False, i->retention_hours,
                               i->shard_count, (unsigned long long)i->created_ms, shards);
}

static PyObject *stream_describe(PyObject *self, PyObject *args)
{
    (void)self;
    PyObject *capsule;
    Sluice__StreamDescribe m = SLUICE__STREAM_DESCRIBE__INIT;
    if (!PyArg_ParseTuple(args, "Os", &capsule, &m.name)) {
        return NULL;
    }
    struct sluice *s = get_connection(capsule);
    ProtobufCMessage *reply =
        s != NULL ? send_request(s, m.name, FRAME_STREAM_DESCRIBE, &m.base) : NULL;
    if (reply == NULL) {
        return NULL;
    }
    const Sluice__StreamInfo *info = ((Sluice__StreamReply *)reply)->stream;
    PyObject *out = info != NULL ? stream_info(info) : native_raise(SLUICE_E_NOT_FOUND, NULL);
    protobuf_c_message_free_unpacked(reply, NULL);
    return out;
}

/* stream_list(client, after): returns a list of the streams whose names sort after `after`, and
 * whether there are more. */
static PyObject *stream_list(PyObject *self, PyObject *args)
{
    (void)self;
    PyObject *capsule;
    Sluice__StreamList m = SLUICE__STREAM_LIST__INIT;
    if (!PyArg_ParseTuple(args, "Os", &capsule, &m.after)) {
        return NULL;
    }
    struct sluice *s = get_connection(capsule);
    ProtobufCMessage *reply = s != NULL ? send_request(s, "", FRAME_STREAM_LIST, &m.base) : NULL;
    if (reply == NULL) {
        return NULL;
    }
    const Sluice__StreamListReply *l = (Sluice__StreamListReply *)reply;
    PyObject *list = PyList_New(0);
    for (size_t i = 0; list != NULL && i < l->n_streams; i++) {
        PyObject *one = stream_info(l->streams[i]);
        if (one == NULL || PyList_Append(list, one) != 0) {
            Py_CLEAR(list);
        }
        Py_XDECREF(one);
    }
    PyObject *out = list != NULL ? Py_BuildValue("NO", list, l->more ? Py_True : Py_False) : NULL;
    protobuf_c_message_free_unpacked(reply, NULL);
    return out;
}

static PyObject *client_put(PyObject *self, PyObject *args)
{
    (void)self;
    PyObject *capsule;
    const char *stream, *key, *data;
    Py_ssize_t key_len, data_len;
    struct batch_extras extras;
    if (!PyArg_ParseTuple(args, "Osy#y#O&", &capsule, &stream, &key, &key_len, &data, &data_len,
                          native_parse_extras, &extras)) {
        return NULL;
    }
    struct sluice *s = get_connection(capsule);
    if (s == NULL) {
        return NULL;
    }
    const struct sluice_record r = {key, (size_t)key_len, data, (size_t)data_len, NULL};
    char sequence[SEQNO_TEXT_MAX];
    int code;
    Py_BEGIN_ALLOW_THREADS
    code = sluice_put_extras(s, stream, &r, &extras, sequence);
    Py_END_ALLOW_THREADS
    if (PyErr_Occurred() != NULL) {
        return NULL;
    }
    return code != 0 ? native_raise_outcome(code, sluice_message(s), sluice_last_outcome(s))
                     : PyUnicode_FromString(sequence);
}

/* ---- reading ---- */

struct py_read {
    PyThreadState *thread; /* saved Python thread state while the GIL is released */
    PyObject *each; /* callback that receives a list of records; a false result ends the read */
    PyObject *list;
    bool failed;
};

static bool flush_records(struct py_read *r)
{
    PyObject *list = r->list;
    r->list = NULL;
    if (list == NULL) {
        return true;
    }
    PyObject *result = PyObject_CallFunctionObjArgs(r->each, list, NULL);
    Py_DECREF(list);
    int more = result != NULL ? PyObject_IsTrue(result) : -1;
    Py_XDECREF(result);
    r->failed = more < 0;
    return more > 0;
}

static bool append_record(struct py_read *r, const struct sluice_records *b, size_t i)
{
    const struct batch_record *v = &b->v[i];
    const struct batch_extras *extras = sluice_record_extras(b, i);
    PyObject *record = native_record_new(&(struct native_record){.key = v->key,
                                                                 .key_len = v->key_len,
                                                                 .data = v->data,
                                                                 .data_len = v->data_len,
                                                                 .offset = v->offset,
                                                                 .created_s = b->shard_created_s,
                                                                 .time_ms = b->time_ms,
                                                                 .shard = b->shard,
                                                                 .subs = 1,
                                                                 .extras = extras});
    r->list = r->list != NULL ? r->list : PyList_New(0);
    r->failed = record == NULL || r->list == NULL || PyList_Append(r->list, record) != 0;
    Py_XDECREF(record);
    return !r->failed && (PyList_Size(r->list) < READ_BATCH_MAX || flush_records(r));
}

static bool each(const struct sluice_records *b, size_t i, void *user)
{
    struct py_read *r = user;
    PyEval_RestoreThread(r->thread);
    bool more = PyErr_Occurred() == NULL && append_record(r, b, i);
    r->thread = PyEval_SaveThread();
    return more;
}

/* client_read(client, stream, shard, position, each): reads one shard, or all if shard is -1, and
 * passes lists of records to each(). */
static PyObject *client_read(PyObject *self, PyObject *args)
{
    (void)self;
    PyObject *capsule, *position;
    const char *stream;
    long shard;
    struct py_read r = {0};
    struct sluice_position from;
    if (!PyArg_ParseTuple(args, "OslO!O", &capsule, &stream, &shard, &PyTuple_Type, &position,
                          &r.each) ||
        !native_position(position, &from)) {
        return NULL;
    }
    struct sluice *s = get_connection(capsule);
    if (s == NULL) {
        return NULL;
    }
    r.thread = PyEval_SaveThread();
    int code = shard < 0 ? sluice_get_stream(s, stream, &from, each, &r)
                         : sluice_get(s, stream, (uint32_t)shard, &from, each, &r);
    PyEval_RestoreThread(r.thread);
    r.failed = PyErr_Occurred() != NULL;
    if (!r.failed && code == 0) {
        flush_records(&r);
    }
    Py_XDECREF(r.list);
    if (r.failed) {
        return NULL;
    }
    if (code == 0) {
        const char *warning = sluice_message(s);
        bool raised = warning[0] != '\0' && PyErr_WarnEx(PyExc_RuntimeWarning, warning, 1) < 0;
        return raised ? NULL : Py_NewRef(Py_None);
    }
    /* "not found" may refer to the shard, so do not blame the stream */
    return shard < 0 ? raise_stream_error(s, stream, code) : native_raise(code, sluice_message(s));
}

PyMethodDef native_client_methods[] = {
    {"client_open", client_open, METH_VARARGS, NULL},
    {"client_close", client_close, METH_O, NULL},
    {"stream_create", stream_create, METH_VARARGS, NULL},
    {"stream_delete", stream_delete, METH_VARARGS, NULL},
    {"stream_describe", stream_describe, METH_VARARGS, NULL},
    {"stream_list", stream_list, METH_VARARGS, NULL},
    {"client_put", client_put, METH_VARARGS, NULL},
    {"client_read", client_read, METH_VARARGS, NULL},
    {NULL, NULL, 0, NULL},
};
