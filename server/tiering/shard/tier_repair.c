/* tier_repair.c: a leader repairs an object that is missing or damaged in the store.
 *
 * It writes a replacement (replacement.h) where it can: an extent from the local records, and a
 * page from the objects below it. Otherwise it retracts the manifest, so that the local records are
 * uploaded again. That also drops the later objects, so it first reads their records locally. */
#include <errno.h>
#include <inttypes.h>

#include "proto/base.h"
#include "server/state/controller_entry.h"
#include "server/tiering/shard/page_rebuild.h"
#include "server/tiering/shard/replacement.h"
#include "server/tiering/shard/tier_impl.h"

enum { READ_BYTES = 1 << 20, MEMORY_RETRY_MS = 50 };

struct tier_repair {
    struct shard *shard; /* pinned */
    struct object_ref lost;
    uint64_t end; /* the offset up to which it counts */
    void (*done)(struct shard *s, enum repair_outcome outcome);
    bool replacing; /* otherwise the local records are read before a retraction */
    bool reading, cancelled;
    struct env_timer turn;
    uint64_t reserved; /* of the node's memory for transfers */
    struct batch_read read;
    struct extent_builder builder;
    struct page_rebuild *rebuild;
    struct object_request *request;
};

static void free_repair(struct tier_repair *x)
{
    struct shard *s = x->shard;
    transfer_release(s->lane->node->memory, x->reserved);
    out_free(&x->builder.out);
    free(x);
    shard_unpin(s);
}

void tier_repair_cancel(struct tier_repair *x)
{
    if (x != NULL) {
        env_timer_close(&x->turn);
        page_rebuild_cancel(x->rebuild);
        object_request_cancel(x->request);
        x->cancelled = true;
        if (!x->reading) {
            free_repair(x);
        }
    }
}

/* `error` is NULL unless the repair has failed. */
static void finish(struct tier_repair *x, enum repair_outcome outcome, const char *error)
{
    struct shard *s = x->shard;
    void (*done)(struct shard *, enum repair_outcome) = x->done;
    const struct extent_shard shard = tier_shard_of(s);
    char name[OBJECT_NAME_MAX];
    tier_object_name(&shard, &x->lost, name);
    if (error != NULL) {
        tier_log_failure(s->lane, "cannot repair a stored object", name, error);
    } else {
        log_warn(&s->lane->log,
                 outcome == REPAIR_REPLACED
                     ? "the object store had lost an object; it is written again"
                     : "the object store has lost records; uploading them again",
                 "group=%" PRIu64 " object=%s", s->group_id, name);
    }
    tier_repair_cancel(x);
    done(s, outcome);
}

/* ---- retracting ---- */

/* Returns false if the replicas have none of the object's records. */
static bool begin_retraction(struct tier_repair *x)
{
    const struct shard_manifest *m = &x->shard->state.manifest;
    out_free(&x->builder.out);
    x->replacing = false;
    x->read = (struct batch_read){.offset = max_u64(x->lost.from, m->released), .limit = m->stored};
    env_timer_start_ns(&x->turn, 0);
    return x->end > m->released;
}

static void retract_or_fail(struct tier_repair *x, const char *error)
{
    if (!begin_retraction(x)) {
        finish(x, REPAIR_FAILED, error);
    }
}

/* ---- replacing ---- */

static void submit(struct tier_repair *x, struct object_request *r, object_done_cb done)
{
    if (tier_may_write(x->shard)) {
        x->request = r;
        object_store_submit(x->shard->lane->store->objects, r, done, x);
    } else {
        object_request_free(r);
        finish(x, REPAIR_FAILED, "the store is not writable");
    }
}

static void on_read_back(struct object_request *r)
{
    struct tier_repair *x = r->user;
    x->request = NULL;
    if (r->status == 0 && r->identical) {
        x->shard->lane->metrics.store_repairs_total++;
        finish(x, REPAIR_REPLACED, NULL);
    } else if (r->status == 0 || r->status == -ENOENT) {
        retract_or_fail(x, "the store does not keep the replacement");
    } else {
        finish(x, REPAIR_FAILED, r->error);
    }
    object_request_free(r);
}

static void on_written(struct object_request *r)
{
    struct tier_repair *x = r->user;
    x->request = NULL;
    if (r->status == 0) {
        submit(x, object_request_read_back(r), on_read_back);
    } else { /* the bucket may forbid overwriting */
        retract_or_fail(x, r->error);
    }
    object_request_free(r);
}

/* Takes over `data`. Deleting a damaged object first would be unsafe, because a deletion can take
 * effect late. An overwrite that does so writes the same records again. */
static void put_replacement(struct tier_repair *x, uint8_t *data, size_t len)
{
    const struct extent_shard shard = tier_shard_of(x->shard);
    struct object_request *r = object_request_new(OBJECT_PUT, "");
    tier_object_name(&shard, &x->lost, r->name);
    r->data = data;
    r->len = len;
    r->replace = true;
    submit(x, r, on_written);
}

static void on_page_rebuilt(void *arg, int status, uint8_t *page, size_t len)
{
    struct tier_repair *x = arg;
    x->rebuild = NULL;
    if (status == 0) {
        put_replacement(x, page, len);
    } else if (status == -ENOENT) {
        retract_or_fail(x, "an object that the page refers to is lost too");
    } else {
        finish(x, REPAIR_FAILED, "the store is unavailable");
    }
}

static void replace_extent(struct tier_repair *x)
{
    struct object_ref ref;
    extent_builder_finish(&x->builder, 0, &ref);
    if (ref.from != x->lost.from || ref.to != x->lost.to || ref.bytes != x->lost.bytes ||
        ref.meta_len != x->lost.meta_len) {
        retract_or_fail(x, "the extent was written with another store-extent setting");
        return;
    }
    struct out_buffer object = x->builder.out;
    x->builder.out = (struct out_buffer){0};
    object_meta_make_replacement(&x->lost, object.data + ref.bytes, ref.meta_len);
    put_replacement(x, object.data, object.len);
}

/* ---- local records ---- */

static void add_batches(struct tier_repair *x)
{
    struct batch_read *r = &x->read;
    int status = r->status;
    for (unsigned i = 0; x->replacing && status == 0 && i < r->n; i++) {
        status =
            extent_builder_add(&x->builder, r->reads[i].data, r->reads[i].place.len) ? 0 : -EIO;
    }
    batch_read_end(r);
    r->offset = r->next_offset;
    if (status == -ENOENT) {
        retract_or_fail(x, "its records have just expired");
    } else if (status != 0) {
        finish(x, REPAIR_FAILED, "the records are damaged or still missing on this replica");
    } else if (r->offset < r->limit) {
        env_timer_start_ns(&x->turn, 0);
    } else if (x->replacing) {
        replace_extent(x);
    } else {
        tier_release_retract(x->shard, x->lost.from);
        finish(x, REPAIR_RETRACTED, NULL);
    }
}

static void on_read(struct batch_read *r)
{
    struct tier_repair *x = container_of(r, struct tier_repair, read);
    x->reading = false;
    if (x->cancelled) {
        batch_read_end(r);
        free_repair(x);
    } else {
        add_batches(x);
    }
}

static void on_turn(struct env_timer *t)
{
    struct tier_repair *x = container_of(t, struct tier_repair, turn);
    struct lane *l = x->shard->lane;
    if (x->replacing && x->reserved == 0 && x->lost.bytes >= TRANSFER_SMALL_BYTES) {
        if (!transfer_reserve(l->node->memory, l->number, TRANSFER_RESTORE, x->lost.bytes,
                              env_now_ms(l->env))) {
            env_timer_start_ms(&x->turn, MEMORY_RETRY_MS);
            return;
        }
        x->reserved = x->lost.bytes;
    }
    x->read.max_bytes = READ_BYTES;
    x->read.done = on_read;
    x->reading = batch_read_begin(x->shard->batches, &x->read) == 0;
    if (!x->reading) {
        add_batches(x);
    }
}

struct tier_repair *tier_repair_start(struct shard *s, const struct tier_path *path,
                                      void (*done)(struct shard *s, enum repair_outcome outcome))
{
    struct lane *l = s->lane;
    uint64_t released = s->state.manifest.released;
    bool replacing = l->map->level >= FEATURE_LEVEL_POINTS &&
                     (path->ref.level > 0 || path->ref.from >= released);
    if (!tier_may_write(s) || (!replacing && path->end <= released)) {
        return NULL;
    }
    struct tier_repair *x = xcalloc(1, sizeof *x);
    if (env_timer_init(l->env, &x->turn, on_turn) != 0) {
        free(x);
        return NULL;
    }
    shard_pin(s);
    x->shard = s;
    x->lost = path->ref;
    x->end = path->end;
    x->done = done;
    x->replacing = replacing;
    const struct extent_shard shard = tier_shard_of(s);
    if (!replacing) {
        begin_retraction(x);
    } else if (x->lost.level > 0) {
        x->rebuild = page_rebuild_start(&(struct page_rebuild_options){.store = &l->store->objects,
                                                                       .shard = shard,
                                                                       .lost = x->lost,
                                                                       .first = s->state.first,
                                                                       .done = on_page_rebuilt,
                                                                       .arg = x});
    } else {
        extent_builder_init(&x->builder, &shard, l->node->settings.store_extent);
        x->builder.block_ms = tier_hour_ms(l);
        x->builder.blocks_max = extent_count_blocks(&x->lost);
        x->read = (struct batch_read){.offset = x->lost.from, .limit = x->lost.to};
        env_timer_start_ns(&x->turn, 0);
    }
    return x;
}
