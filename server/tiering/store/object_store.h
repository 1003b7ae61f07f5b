/* object_store.h: an object store as an event loop uses it: put, ranged get, list and delete.
 *
 * A store belongs to one loop. Its functions are called there, and `done` runs there, never within
 * the call that submitted the request. A backend does its blocking work on threads of its own, so
 * a store that hangs delays nothing else. A request, or page of a listing, fails after
 * OBJECT_TIMEOUT_MS without progress. The S3 backend retries transient errors for two seconds.
 * Requests are independent and may complete in any order.
 *
 * The backends are store_s3.c and store_directory.c, and the simulator's. Names are
 * relative to the store's prefix, and consist of lower-case letters, digits, '.', '-' and '/'. */
#ifndef SLUICE_OBJECT_STORE_H
#define SLUICE_OBJECT_STORE_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "proto/util/err.h"

enum {
    OBJECT_NAME_MAX = 160, /* including the NUL */
    OBJECT_LIST_MAX = 1000,
    OBJECT_LIST_ALL = 100000, /* the default `len` of a listing */
    OBJECT_BYTES_MAX = 256 << 20,
    OBJECT_TIMEOUT_MS = 60000
};

/* The first object of every store. A directory store fails all other requests with -EIO while this
 * object and all claims are absent, so that an unmounted directory is not mistaken for a store. */
#define OBJECT_STORE_MARKER "sluice-store"

enum object_op {
    /* Stores `data` durably under `name`. An existing object is kept, with -EEXIST, except by
     * stores without conditional writes. */
    OBJECT_PUT,
    /* Reads up to `len` bytes from `offset` into a new `data`, and sets `len` to their number,
     * which is smaller only at or beyond the object's end. -ENOENT if there is no such object. A
     * directory store bypasses the page cache. */
    OBJECT_GET,
    /* Returns in `entries`, in byte order, the objects whose names start with `name` and are above
     * `after`, from as many of the backend's pages as necessary. By default it returns all of them,
     * or fails with -EIO if there are OBJECT_LIST_ALL or more. A caller that lowers `len` (to at
     * most OBJECT_LIST_MAX) gets the first `len` objects, and must check `truncated`.
     * Names of OBJECT_NAME_MAX bytes or more are left out.
     *
     * SeaweedFS sorts a directory by its name without the slash. With objects under "a/", `after`
     * must therefore not be "a", and no other name may start with "a-" or "a.". */
    OBJECT_LIST,
    /* Deletes the objects in `entries` (at most OBJECT_LIST_MAX). A missing one is no error. */
    OBJECT_DELETE
};

struct object_entry {
    char name[OBJECT_NAME_MAX];
    uint64_t bytes;
};

struct object_store;
struct object_request;
/* The callback owns the request, and frees it. */
typedef void (*object_done_cb)(struct object_request *r);

struct object_request {
    enum object_op op;
    char name[OBJECT_NAME_MAX], after[OBJECT_NAME_MAX];
    uint64_t offset;
    size_t len;
    uint8_t *data;                /* freed with the request; set it to NULL to take it over */
    struct object_entry *entries; /* the same */
    size_t n_entries;
    bool truncated; /* more objects may follow the listing's last entry */
    /* Of a read-back: the bytes that were written, and the result. The store takes the bytes over,
     * and returns them here if the request succeeds. */
    uint8_t *expected;
    size_t expected_len;
    bool identical;
    bool replace; /* a put overwrites an existing object; only for repairs */
    /* 0, -EEXIST or -ENOENT as above, -EACCES if the store refuses the credentials, or -EIO. After
     * -EIO the outcome of a put or deletion is unknown, and it may still take effect later. */
    int status;
    char error[ERR_MAX]; /* the reason for a status other than 0; it contains no secret */
    void *user;
    /* The rest is private to the store. */
    object_done_cb done;
    struct object_store *store;
    atomic_bool cancelled;
    void *backend;
    struct object_request *page; /* a listing's request to the backend */
};

/* Returns a request that is zeroed except for the operation, the name and a listing's `len`. */
struct object_request *object_request_new(enum object_op op, const char *name);
/* Returns a get that reads back the object of a completed put, and takes over the put's data. Its
 * result is `identical` instead of `data`, so a backend need not hold a second copy. */
struct object_request *object_request_read_back(struct object_request *put);
/* Frees a request that is not in flight. Accepts NULL. */
void object_request_free(struct object_request *r);

/* The store owns the request until it calls `done`. */
void object_store_submit(struct object_store *store, struct object_request *r, object_done_cb done,
                         void *user);
/* Abandons a request in flight without waiting: `done` is not called, and the store frees the
 * request. A put or deletion may still take effect. Accepts NULL. */
void object_request_cancel(struct object_request *r);
/* Releases the store without waiting. Requests in flight still complete, and can be cancelled. Once
 * all have done either, the store never touches the loop again. Accepts NULL. */
void object_store_close(struct object_store *store);

/* ---- backends ---- */

/* Sets `identical` for a read-back that has the object in `data`. Ignores other requests. */
void object_request_compare(struct object_request *r);

/* A backend lists one page. If it returns fewer than `len` entries although there are more, it sets
 * `truncated` and returns at least one. */
struct object_store_ops {
    void (*submit)(struct object_store *store, struct object_request *r);
    void (*cancel)(struct object_store *store, struct object_request *r);
    void (*close)(struct object_store *store);
};

/* The first member of a backend's own struct. The backend sets `ops` and zeroes the rest. */
struct object_store {
    const struct object_store_ops *ops;
    size_t listings; /* in flight; they keep the backend open for their next pages */
    bool closing;
};

#endif
