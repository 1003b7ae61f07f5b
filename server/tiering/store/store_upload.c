/* store_upload.c: see store_upload.h. */
#include "server/tiering/store/store_upload.h"

#include <errno.h>

static void finish(struct object_request *r, const char *error)
{
    struct store_upload *u = r->user;
    u->request = NULL;
    u->done(u, r->name, error);
    object_request_free(r);
}

static void on_read_back(struct object_request *r)
{
    if (r->status != 0) {
        finish(r, r->status == -ENOENT ? "the object has disappeared" : r->error);
    } else if (!r->identical) {
        finish(r, "the store returned other data than it was given");
    } else {
        finish(r, "");
    }
}

static void on_written(struct object_request *r)
{
    struct store_upload *u = r->user;
    if (r->status != 0 && r->status != -EEXIST) { /* a proxy may have repeated the request */
        finish(r, r->error);
        return;
    }
    if (*u->store == NULL) {
        finish(r, "the store was closed");
        return;
    }
    u->request = object_request_read_back(r);
    object_request_free(r);
    object_store_submit(*u->store, u->request, on_read_back, u);
}

void store_upload_start(struct store_upload *u, const char *name, uint8_t *data, size_t len)
{
    u->request = object_request_new(OBJECT_PUT, name);
    u->request->data = data;
    u->request->len = u->len = len;
    object_store_submit(*u->store, u->request, on_written, u);
}

void store_upload_cancel(struct store_upload *u)
{
    object_request_cancel(u->request);
    u->request = NULL;
}
