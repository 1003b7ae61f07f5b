/* producer.c: asynchronous puts and their results.
 *
 * Results arrive on the publisher's thread, which must not wait for the GIL. It queues them, and a
 * Python thread drains the queue. */
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "client/publisher/publisher.h"
#include "native.h"

struct py_put_result {
    PyObject *future; /* owned reference */
    int code;
    enum sluice_outcome outcome;
    uint32_t shard;
    unsigned attempts;
    bool duplicate;
    uint64_t time_ms;
    char sequence[SEQNO_TEXT_MAX];
    char *message; /* error detail, or NULL */
};
struct py_producer {
    struct sluice_publisher *publisher; /* NULL once the producer is closed */
    pthread_mutex_t lock;
    pthread_cond_t results_ready;
    struct py_put_result *done;
    size_t n, size;
    bool closed;
};

static const char capsule_name[] = "sluice producer";

static struct py_producer *producer_of(PyObject *capsule)
{
    return PyCapsule_GetPointer(capsule, capsule_name);
}

/* Returns the capsule's producer, or NULL with an exception set if it is closed. */
static struct py_producer *get_open_producer(PyObject *capsule)
{
    struct py_producer *p = producer_of(capsule);
    if (p != NULL && p->publisher == NULL) {
        native_raise(SLUICE_E_SHUTTING_DOWN, "the producer is closed");
        return NULL;
    }
    return p;
}

/* Capsule destructor. Frees the producer only if Python has already closed it. */
static void producer_destroy(PyObject *capsule)
{
    struct py_producer *p = producer_of(capsule);
    if (p->publisher == NULL) {
        free(p->done);
        pthread_cond_destroy(&p->results_ready);
        pthread_mutex_destroy(&p->lock);
        free(p);
    }
}

static void put_done(const struct sluice_put_result *r, void *user)
{
    struct py_producer *p = r->producer_user;
    struct py_put_result d = {.future = user,
                              .code = r->code,
                              .outcome = r->outcome,
                              .shard = r->shard,
                              .attempts = r->attempts,
                              .duplicate = r->duplicate,
                              .time_ms = r->time_ms};
    if (r->code == 0) {
        sluice_put_sequence(r, d.sequence);
    } else if (r->message != NULL && r->message[0] != '\0') {
        d.message = strdup(r->message);
    }
    pthread_mutex_lock(&p->lock);
    if (p->n == p->size) {
        size_t size = p->size > 0 ? p->size * 2 : 1024;
        struct py_put_result *more = realloc(p->done, size * sizeof *more);
        if (more == NULL) {
            abort(); /* dropping the result would block its future forever */
        }
        p->done = more;
        p->size = size;
    }
    p->done[p->n++] = d;
    if (p->n == 1) {
        pthread_cond_signal(&p->results_ready);
    }
    pthread_mutex_unlock(&p->lock);
}

static PyObject *producer_open(PyObject *self, PyObject *args)
{
    (void)self;
    const char *endpoints;
    unsigned long long buffered, wait_ms, lifetime_ms;
    int when_full;
    unsigned rate, aggregate;
    if (!PyArg_ParseTuple(args, "zKiKKII", &endpoints, &buffered, &when_full, &wait_ms,
                          &lifetime_ms, &rate, &aggregate)) {
        return NULL;
    }
    struct py_producer *p = calloc(1, sizeof *p);
    if (p == NULL) {
        return PyErr_NoMemory();
    }
    pthread_mutex_init(&p->lock, NULL);
    pthread_condattr_t monotonic;
    pthread_condattr_init(&monotonic);
    pthread_condattr_setclock(&monotonic, CLOCK_MONOTONIC);
    pthread_cond_init(&p->results_ready, &monotonic);
    pthread_condattr_destroy(&monotonic);
    struct sluice_client_options client = {.endpoints = endpoints};
    sluice_client_environment(&client);
    struct sluice_publisher_options o = {.client = &client,
                                         .buffered_bytes_max = (size_t)buffered,
                                         .when_full = (enum sluice_when_full)when_full,
                                         .wait_ms = wait_ms,
                                         .lifetime_ms = lifetime_ms,
                                         .rate_percent = rate,
                                         .aggregate_bytes = aggregate,
                                         .user = p};
    int code = sluice_publisher_open(&o, &p->publisher);
    if (code != 0) {
        free(p);
        return native_raise(code, NULL);
    }
    PyObject *capsule = PyCapsule_New(p, capsule_name, producer_destroy);
    if (capsule == NULL) {
        sluice_publisher_close(p->publisher, 0);
        free(p);
    }
    return capsule;
}

/* producer_put(producer, stream, key, data, hash key or None, future): queues a record.
 * producer_results() later returns its result together with the future. */
static PyObject *producer_put(PyObject *self, PyObject *args)
{
    (void)self;
    PyObject *capsule, *future;
    const char *stream;
    struct sluice_record r = {0};
    const char *key, *data, *hash;
    Py_ssize_t key_len, data_len, hash_len;
    if (!PyArg_ParseTuple(args, "Osy#y#z#O", &capsule, &stream, &key, &key_len, &data, &data_len,
                          &hash, &hash_len, &future)) {
        return NULL;
    }
    struct py_producer *p = get_open_producer(capsule);
    if (p == NULL) {
        return NULL;
    }
    struct hash128 at;
    if (hash != NULL) {
        if (hash_len != 16) {
            return native_raise(SLUICE_E_INVALID, "an explicit hash key has 128 bits");
        }
        at = (struct hash128){0};
        memcpy(at.b, hash, sizeof at.b);
        r.hash = &at;
    }
    r.key = key;
    r.key_len = (size_t)key_len;
    r.data = data;
    r.data_len = (size_t)data_len;
    struct sluice_publisher_stream *s = sluice_publisher_stream(p->publisher, stream);
    if (s == NULL) {
        return native_raise(SLUICE_E_INVALID,
                            "no stream can have this name, or the producer has too many");
    }
    Py_INCREF(future);
    int code;
    Py_BEGIN_ALLOW_THREADS
    /* May block until there is buffer space. The caller keeps the arguments alive. */
    code = sluice_publisher_put(s, &r, put_done, future);
    Py_END_ALLOW_THREADS
    if (code != 0) {
        Py_DECREF(future);
        return native_raise(code, NULL);
    }
    Py_RETURN_NONE;
}

static void wait_for_results(struct py_producer *p, unsigned ms)
{
    struct timespec until;
    clock_gettime(CLOCK_MONOTONIC, &until);
    until.tv_nsec += (long)(ms % 1000) * 1000000;
    until.tv_sec += ms / 1000 + until.tv_nsec / 1000000000;
    until.tv_nsec %= 1000000000;
    pthread_mutex_lock(&p->lock);
    while (p->n == 0 && !p->closed) {
        if (pthread_cond_timedwait(&p->results_ready, &p->lock, &until) != 0) {
            break;
        }
    }
    pthread_mutex_unlock(&p->lock);
}

/* producer_results(producer, ms): waits up to ms for results. Returns all queued ones as a list of
 * (future, code, unknown, message, shard, sequence number, arrival time, attempts, duplicate), or
 * None if the producer is closed and none remain. */
static PyObject *producer_results(PyObject *self, PyObject *args)
{
    (void)self;
    PyObject *capsule;
    unsigned ms;
    if (!PyArg_ParseTuple(args, "OI", &capsule, &ms)) {
        return NULL;
    }
    struct py_producer *p = producer_of(capsule);
    if (p == NULL) {
        return NULL;
    }
    Py_BEGIN_ALLOW_THREADS
    wait_for_results(p, ms);
    Py_END_ALLOW_THREADS
    pthread_mutex_lock(&p->lock);
    struct py_put_result *done = p->done;
    size_t n = p->n;
    bool over = p->closed && n == 0;
    p->done = NULL;
    p->n = p->size = 0;
    pthread_mutex_unlock(&p->lock);
    if (over) {
        free(done);
        Py_RETURN_NONE;
    }
    PyObject *list = PyList_New((Py_ssize_t)n);
    for (size_t i = 0; i < n; i++) {
        struct py_put_result *d = &done[i];
        PyObject *one =
            list != NULL
                ? Py_BuildValue("NiOzIsKIO", d->future, d->code,
                                d->outcome == SLUICE_UNKNOWN ? Py_True : Py_False, d->message,
                                (unsigned)d->shard, d->sequence, (unsigned long long)d->time_ms,
                                d->attempts, d->duplicate ? Py_True : Py_False)
                : NULL;
        free(d->message);
        if (one == NULL) {
            Py_CLEAR(list);
        } else {
            PyList_SetItem(list, (Py_ssize_t)i, one);
        }
    }
    free(done);
    return list;
}

static PyObject *producer_flush(PyObject *self, PyObject *args)
{
    (void)self;
    PyObject *capsule;
    unsigned long long ms;
    if (!PyArg_ParseTuple(args, "OK", &capsule, &ms)) {
        return NULL;
    }
    struct py_producer *p = get_open_producer(capsule);
    if (p == NULL) {
        return NULL;
    }
    int code;
    Py_BEGIN_ALLOW_THREADS
    code = sluice_publisher_flush(p->publisher, ms);
    Py_END_ALLOW_THREADS
    return code != 0 ? native_raise(code, NULL) : Py_NewRef(Py_None);
}

/* producer_close(producer, ms): closes the publisher, after which every record has a result.
 * producer_results() returns the remaining ones, and then None. */
static PyObject *producer_close(PyObject *self, PyObject *args)
{
    (void)self;
    PyObject *capsule;
    unsigned long long ms;
    if (!PyArg_ParseTuple(args, "OK", &capsule, &ms)) {
        return NULL;
    }
    struct py_producer *p = producer_of(capsule);
    if (p == NULL) {
        return NULL;
    }
    struct sluice_publisher *publisher = p->publisher;
    p->publisher = NULL;
    if (publisher != NULL) {
        Py_BEGIN_ALLOW_THREADS
        sluice_publisher_close(publisher, ms);
        pthread_mutex_lock(&p->lock);
        p->closed = true;
        pthread_cond_broadcast(&p->results_ready);
        pthread_mutex_unlock(&p->lock);
        Py_END_ALLOW_THREADS
    }
    Py_RETURN_NONE;
}

static PyObject *producer_metrics(PyObject *self, PyObject *capsule)
{
    (void)self;
    struct py_producer *p = get_open_producer(capsule);
    if (p == NULL) {
        return NULL;
    }
    /* extra space, because the counters may grow between the two calls */
    size_t size = sluice_publisher_metrics(p->publisher, NULL, 0) + 256;
    char *text = malloc(size);
    if (text == NULL) {
        return PyErr_NoMemory();
    }
    sluice_publisher_metrics(p->publisher, text, size);
    PyObject *s = PyUnicode_FromString(text);
    free(text);
    return s;
}

static PyObject *producer_buffered(PyObject *self, PyObject *capsule)
{
    (void)self;
    struct py_producer *p = producer_of(capsule);
    if (p == NULL) {
        return NULL;
    }
    struct sluice_publisher_stats stats = {0};
    if (p->publisher != NULL) {
        sluice_publisher_stats(p->publisher, &stats);
    }
    return PyLong_FromUnsignedLongLong(stats.buffered_bytes);
}

PyMethodDef native_producer_methods[] = {
    {"producer_open", producer_open, METH_VARARGS, NULL},
    {"producer_put", producer_put, METH_VARARGS, NULL},
    {"producer_results", producer_results, METH_VARARGS, NULL},
    {"producer_flush", producer_flush, METH_VARARGS, NULL},
    {"producer_close", producer_close, METH_VARARGS, NULL},
    {"producer_metrics", producer_metrics, METH_O, NULL},
    {"producer_buffered", producer_buffered, METH_O, NULL},
    {NULL, NULL, 0, NULL},
};
