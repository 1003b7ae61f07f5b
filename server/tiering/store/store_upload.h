/* store_upload.h: writes an object and reads it back (T1). */
#ifndef SLUICE_STORE_UPLOAD_H
#define SLUICE_STORE_UPLOAD_H

#include "server/tiering/store/object_store.h"

/* Embedded by the caller, and zeroed at first. */
struct store_upload {
    /* The store to use at each step. It may be replaced meanwhile, also by NULL. */
    struct object_store *const *store;
    /* `error` is "" if the store has returned the same bytes. */
    void (*done)(struct store_upload *u, const char *name, const char *error);
    struct object_request *request; /* private */
    size_t len;                     /* of the last object */
};

/* Takes over `data`. *u->store must not be NULL now. `done` is called later. */
void store_upload_start(struct store_upload *u, const char *name, uint8_t *data, size_t len);
/* Has no effect unless an upload is in progress. */
void store_upload_cancel(struct store_upload *u);

#endif
