/* page_rebuild.h: reconstructs a lost page of a manifest from the objects below it. It only lists
 * and reads. */
#ifndef SLUICE_PAGE_REBUILD_H
#define SLUICE_PAGE_REBUILD_H

#include "server/tiering/shard/extent.h"
#include "server/tiering/store/object_store.h"

struct page_rebuild;

struct page_rebuild_options {
    struct object_store *const *store; /* as in struct store_upload */
    struct extent_shard shard;
    struct object_ref lost;
    uint64_t first; /* objects below this offset may have been deleted */
    /* `status` is 0, -ENOENT if an object below the page is lost too, or -EIO if the store has
     * failed. The callee frees `page`, a replacement (replacement.h). The rebuild is freed. */
    void (*done)(void *arg, int status, uint8_t *page, size_t len);
    void *arg;
};

/* *o->store must not be NULL now. `done` is called later. */
struct page_rebuild *page_rebuild_start(const struct page_rebuild_options *o);
/* Accepts NULL. */
void page_rebuild_cancel(struct page_rebuild *x);

#endif
