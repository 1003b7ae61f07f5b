/* store_threads.h: turns a backend whose calls block into an object store for an event loop.
 *
 * Threads start on demand and are detached, so nothing ever waits for one. A thread works on a copy
 * of the request, and can therefore outlive the request, the store and the loop. */
#ifndef SLUICE_STORE_THREADS_H
#define SLUICE_STORE_THREADS_H

#include "storage/env.h"
#include "server/tiering/store/object_store.h"

struct store_call;

struct store_backend {
    /* Executes a request with valid names and sizes, and sets its results. Runs on many threads at
     * once. Returns as soon as it can after r->cancelled is set. */
    void (*execute)(struct store_backend *b, struct store_call *call, struct object_request *r);
    /* Frees the backend after its last call, on any thread. */
    void (*close)(struct store_backend *b);
    /* True if execute() always returns within a second of a cancellation. Only then may it read a
     * put's r->data directly, because the timeout of a put waits for it. */
    bool interruptible;
    /* A get may come with `data`, a buffer of len + 1 bytes for its result. */
    bool fills_buffers;
};

/* Takes ownership of the backend, also on failure. Returns NULL and fills `err` on failure.
 * A request fails after `timeout_ms` without progress. */
struct object_store *store_threads_open(struct env *env, struct store_backend *backend,
                                        uint32_t timeout_ms, char err[ERR_MAX]);

/* Copies a part of a put's data. Returns false if the put was cancelled or has timed out. */
bool store_call_copy_data(struct store_call *call, size_t offset, void *out, size_t n);

/* Waits between one and two times `delay_ms`. Returns false if the call was cancelled. */
bool store_call_back_off(struct store_call *call, uint64_t delay_ms);
/* Restarts the timeout of the running call whose r->cancelled is `cancelled`. */
void store_call_note_progress(const atomic_bool *cancelled);

/* Returns true for a name of fewer than OBJECT_NAME_MAX bytes whose components consist of letters,
 * digits, '.', '_' and '-', and are neither empty nor "." or "..". Listings omit other names. */
bool store_name_is_valid(const char *name);

#endif
