/* object_store.c: see object_store.h. */
#include "server/tiering/store/object_store.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "proto/base.h"
#include "proto/util/heap.h"

struct object_request *object_request_new(enum object_op op, const char *name)
{
    struct object_request *r = xcalloc(1, sizeof *r);
    size_t len = strlen(name);
    sluice_assert(len < sizeof r->name);
    r->op = op;
    r->len = op == OBJECT_LIST ? OBJECT_LIST_ALL : 0;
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
        heap_free_pages(r->expected, r->expected_len);
        free(r->entries);
        free(r);
    }
}

/* ---- listings ---- */

static void close_if_unused(struct object_store *store)
{
    if (store->closing && store->listings == 0) {
        store->ops->close(store);
    }
}

static void end_listing(struct object_request *r)
{
    r->page = NULL;
    r->store->listings--;
    close_if_unused(r->store);
}

static bool is_page_valid(const struct object_request *page)
{
    const char *previous = page->after;
    for (size_t i = 0; i < page->n_entries; i++) {
        const char *name = page->entries[i].name;
        if (strncmp(name, page->name, strlen(page->name)) != 0 || strcmp(name, previous) <= 0) {
            return false;
        }
        previous = name;
    }
    return page->n_entries <= page->len && (page->n_entries > 0 || !page->truncated);
}

/* Returns the listing's status. */
static int append_page(struct object_request *r, const struct object_request *page)
{
    if (page->status != 0) {
        return err_code(page->status, r->error, "%s", page->error);
    }
    if (!is_page_valid(page)) {
        return err_code(-EIO, r->error, "the store does not list objects correctly from a name");
    }
    if (page->n_entries > 0) {
        r->entries = xrealloc(r->entries, (r->n_entries + page->n_entries) * sizeof *r->entries);
        memcpy(r->entries + r->n_entries, page->entries, page->n_entries * sizeof *r->entries);
        r->n_entries += page->n_entries;
    }
    r->truncated = page->truncated || page->n_entries == page->len;
    if (r->n_entries >= OBJECT_LIST_ALL) {
        return err_code(-EIO, r->error, "%s has %d or more objects: delete the oldest ones",
                        r->name, OBJECT_LIST_ALL);
    }
    return 0;
}

static void request_page(struct object_request *r);

static void on_page_listed(struct object_request *page)
{
    struct object_request *r = page->user;
    r->status = append_page(r, page);
    object_request_free(page);
    if (r->status != 0) {
        r->n_entries = 0;
    } else if (r->truncated && r->n_entries < r->len) {
        request_page(r);
        return;
    }
    end_listing(r);
    r->done(r);
}

static void request_page(struct object_request *r)
{
    struct object_request *page = object_request_new(OBJECT_LIST, r->name);
    memcpy(page->after, r->n_entries > 0 ? r->entries[r->n_entries - 1].name : r->after,
           sizeof page->after);
    page->len = r->len == OBJECT_LIST_ALL ? OBJECT_LIST_MAX : r->len - r->n_entries;
    page->store = r->store;
    page->done = on_page_listed;
    page->user = r;
    r->page = page;
    r->store->ops->submit(r->store, page);
}

/* ---- all requests ---- */

void object_store_submit(struct object_store *store, struct object_request *r, object_done_cb done,
                         void *user)
{
    r->store = store;
    r->done = done;
    r->user = user;
    if (r->op == OBJECT_LIST) {
        r->n_entries = 0;
        store->listings++;
        request_page(r);
    } else {
        store->ops->submit(store, r);
    }
}

void object_request_cancel(struct object_request *r)
{
    if (r != NULL && r->page != NULL) {
        r->store->ops->cancel(r->store, r->page);
        end_listing(r);
        object_request_free(r);
    } else if (r != NULL) {
        r->store->ops->cancel(r->store, r);
    }
}

void object_store_close(struct object_store *store)
{
    if (store != NULL) {
        store->closing = true;
        close_if_unused(store);
    }
}
