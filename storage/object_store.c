/* object_store.c: see object_store.h. */
#include "storage/object_store.h"

#include <stdlib.h>
#include <string.h>

#include "proto/base.h"

struct object_request *object_request_new(enum object_op op, const char *name)
{
    struct object_request *r = xcalloc(1, sizeof *r);
    size_t len = strlen(name);
    sluice_assert(len < sizeof r->name);
    r->op = op;
    memcpy(r->name, name, len + 1);
    return r;
}

struct object_request *object_request_read_back(struct object_request *put)
{
    struct object_request *r = object_request_new(OBJECT_GET, put->name);
    r->expected = put->data != NULL ? put->data : xmalloc(1);
    r->expected_len = put->len;
    r->len = put->len + 1; /* reveals a longer object */
    put->data = NULL;
    return r;
}

void object_request_compare(struct object_request *r)
{
    r->identical = r->expected != NULL && r->len == r->expected_len &&
                   (r->len == 0 || memcmp(r->data, r->expected, r->len) == 0);
}

void object_request_free(struct object_request *r)
{
    if (r != NULL) {
        free(r->data);
        free(r->expected);
        free(r->entries);
        free(r);
    }
}

void object_store_submit(struct object_store *store, struct object_request *r, object_done_cb done,
                         void *user)
{
    r->store = store;
    r->done = done;
    r->user = user;
    store->ops->submit(store, r);
}

void object_request_cancel(struct object_request *r)
{
    if (r != NULL) {
        r->store->ops->cancel(r->store, r);
    }
}

void object_store_close(struct object_store *store)
{
    if (store != NULL) {
        store->ops->close(store);
    }
}
