/* shard_restore.c: the leader of a restored shard fills its log from the backup.
 *
 * It reads the section that the map names, proposes the batches of its pieces as they are, and then
 * RESTORED with the snapshot. Older records stay in the store. A new leader continues at the end of
 * the log. Failures are logged and retried without end, because nothing may be skipped (T4). */
#include <errno.h>
#include <stdlib.h>

#include "proto/base.h"
#include "proto/internal_stream.h"
#include "proto/job.h"
#include "server/keys/seal.h"
#include "server/tiering/shard/tier_impl.h"
#include "server/tiering/store/backup_state.h"

enum { RESTORES_MAX = 8 /* per lane; each holds a section and a piece */, RETRY_MS = 2000 };
#define ITEM_VERSION_JUMP (1ull << 32)

struct shard_restore {
    uint64_t reserved; /* of the node's memory for transfers */
    struct object_request *request;
    bool loaded; /* `state` and `chain` are valid */
    struct shard_state state;
    struct tail_chain chain;
    uint8_t *batches; /* of the current piece, verified */
    size_t len, position;
    /* What this leader has proposed. */
    bool begun, ended;
    uint64_t next;
};

struct restore_proposal {
    struct group_propose propose;
    struct shard *shard;
};

bool shard_is_restoring(const struct shard *s)
{
    if (s->state.opened || s->state.restoring) {
        return s->state.restoring;
    }
    const struct map_shard *m =
        s->lane->map != NULL ? cluster_map_shard_by_group(s->lane->map, s->group_id) : NULL;
    return m != NULL && m->origin.restored;
}

static void leave_queue(struct shard_tier *t)
{
    if (t != NULL && t->restore_queued) {
        TAILQ_REMOVE(&t->shard->lane->tier->queued_restores, t, restore_queue);
        t->restore_queued = false;
    }
}

/* The lane's tick passes over a queued shard. */
static void join_queue(struct shard_tier *t)
{
    if (!t->restore_queued) {
        TAILQ_INSERT_TAIL(&t->shard->lane->tier->queued_restores, t, restore_queue);
        t->restore_queued = true;
    }
    t->shard->control_due = false;
}

void tier_restore_pump(struct lane_tier *t)
{
    while (t->restores < RESTORES_MAX && !TAILQ_EMPTY(&t->queued_restores)) {
        struct shard_tier *next = TAILQ_FIRST(&t->queued_restores);
        leave_queue(next);
        shard_control_step(next->shard);
    }
}

void shard_restore_stop(struct shard *s)
{
    leave_queue(s->tier);
    struct shard_restore *x = s->tier != NULL ? s->tier->restore : NULL;
    if (x != NULL) {
        object_request_cancel(x->request);
        shard_state_deinit(&x->state);
        tail_chain_deinit(&x->chain);
        free(x->batches);
        transfer_release(s->lane->node->memory, x->reserved);
        free(x);
        s->tier->restore = NULL;
        s->lane->tier->restores--;
    }
}

/* ---- reading ---- */

const char *shard_restore_error(const struct shard *s)
{
    return s->tier != NULL && shard_is_restoring(s) ? s->tier->restore_error : NULL;
}

static void set_error(struct shard *s, const char *error)
{
    free(s->tier->restore_error);
    s->tier->restore_error = error != NULL ? xstrdup(error) : NULL;
}

/* Frees its place for other shards until the next attempt. */
static void fail(struct shard *s, const char *name, const char *reason)
{
    char err[ERR_MAX];
    err_set(err, "%s: %s", name, reason);
    set_error(s, err);
    tier_log_failure(s->lane, "cannot restore a shard", name, reason);
    s->lane->metrics.restore_failures_total++;
    s->tier->restore_retry_ms = env_now_ms(s->lane->env) + RETRY_MS;
    struct shard_restore *x = s->tier->restore;
    if (x->begun == s->state.restoring && (!x->begun || x->next == s->state.next)) {
        shard_restore_stop(s); /* nothing is in flight */
    }
}

static const char *open_section(struct shard *s, const struct object_request *r)
{
    struct shard_restore *x = s->tier->restore;
    const struct map_shard *m = cluster_map_shard_by_group(s->lane->map, s->group_id);
    if (m == NULL) {
        return "the stream was deleted";
    }
    struct backup_entry e = {.shard = m->shard, .section = m->origin.section, .end = m->origin.end};
    memcpy(e.stream_id, m->stream->id, sizeof e.stream_id);
    int code = tail_section_open((struct crypt_bytes){r->data, r->len}, &e,
                                 sealer_keys(s->lane->sealer), &x->state, &x->chain);
    x->loaded = code == SLUICE_E_OK;
    if (!x->loaded) {
        shard_state_deinit(&x->state);
        shard_state_init(&x->state);
        tail_chain_deinit(&x->chain);
    }
    return x->loaded                  ? NULL
           : code == SLUICE_E_CORRUPT ? "the object is damaged"
                                      : sluice_error_text(code);
}

static const struct tail_piece *find_piece(const struct shard_restore *x)
{
    uint64_t offset = x->begun ? x->next : x->state.manifest.stored;
    for (uint32_t i = 0; i < x->chain.n; i++) {
        if (x->chain.pieces[i].ref.to > offset) {
            return &x->chain.pieces[i];
        }
    }
    return NULL;
}

static const char *open_piece(struct shard_restore *x, struct object_request *r)
{
    const struct tail_piece *piece = find_piece(x);
    struct extent_shard shard = {.shard = x->state.identity.shard};
    memcpy(shard.stream_id, x->state.identity.stream_id, sizeof shard.stream_id);
    struct extent_block blocks[EXTENT_BLOCKS_MAX];
    uint32_t n = r->len == piece->place.len
                     ? extent_index_decode(&piece->ref, &shard, r->data + piece->ref.bytes,
                                           piece->ref.meta_len, blocks)
                     : 0;
    bool ok = n > 0;
    for (uint32_t i = 0; ok && i < n; i++) {
        ok = extent_block_verify(&blocks[i], &shard, r->data + blocks[i].position) > 0;
    }
    if (!ok) {
        return "the object is damaged";
    }
    free(x->batches);
    x->batches = r->data;
    r->data = NULL;
    x->len = piece->ref.bytes;
    x->position = 0;
    return NULL;
}

static void on_read(struct object_request *r)
{
    struct shard *s = r->user;
    struct shard_restore *x = s->tier->restore;
    x->request = NULL;
    const char *err = r->status == -ENOENT ? "the object is missing"
                      : r->status != 0     ? r->error
                      : x->loaded          ? open_piece(x, r)
                                           : open_section(s, r);
    if (err != NULL) {
        fail(s, r->name, err);
    }
    object_request_free(r);
    shard_control_step(s);
}

static void request_bytes(struct shard *s, const struct tail_place *place)
{
    const struct lane_store *store = s->lane->store;
    char name[OBJECT_NAME_MAX];
    tail_name_format(place, name);
    if (store == NULL || store->objects == NULL) {
        fail(s, name, store != NULL ? store->error : "the node has no object store yet");
        return;
    }
    struct object_request *r = s->tier->restore->request = object_request_new(OBJECT_GET, name);
    r->offset = place->position;
    r->len = place->len;
    object_store_submit(store->objects, r, on_read, s);
}

/* ---- proposing ---- */

static void on_applied(struct group_propose *p, int status)
{
    struct restore_proposal *proposal = container_of(p, struct restore_proposal, propose);
    struct shard *s = proposal->shard;
    free(proposal);
    if (status == 0) { /* otherwise the leadership has ended, and so has its restore */
        shard_control_step(s);
        tier_restore_pump(s->lane->tier);
    }
}

/* `batch` is NULL for other entries. Returns false if the entry must be proposed again later. */
static bool propose(struct shard *s, const void *entry, size_t len,
                    const struct batch_header *batch)
{
    void *data = group_may_propose(s->group, (uint32_t)len) == 0 ? group_buffer_alloc(len) : NULL;
    if (data == NULL) {
        return false;
    }
    memcpy(data, entry, len);
    set_error(s, NULL);
    struct restore_proposal *p = xcalloc(1, sizeof *p);
    p->shard = s;
    const struct batch_header *h = batch != NULL ? batch : &(struct batch_header){0};
    if (group_propose(s->group, &p->propose, data, (uint32_t)len, h->first_offset, h->record_count,
                      h->time_ms, on_applied) != 0) {
        group_buffer_free(data);
        free(p);
        return false;
    }
    return true;
}

/* Returns true once all batches of the current piece are proposed. */
static bool propose_batches(struct shard *s, struct shard_restore *x)
{
    while (x->position < x->len) {
        struct batch_header h;
        const uint8_t *batch = x->batches + x->position;
        int rc = batch_header_decode(&h, batch, x->len - x->position, false, NULL);
        sluice_assert(rc == 0);
        uint64_t end = h.first_offset + h.record_count;
        if (!x->begun && end > x->state.manifest.stored) {
            uint8_t entry[SHARD_ENTRY_MAX];
            struct shard_entry e = {.kind = SHARD_ENTRY_RESTORING, .offset = h.first_offset};
            if (!propose(s, entry, shard_entry_encode(&e, entry), NULL)) {
                return false;
            }
            x->begun = true;
            x->next = h.first_offset;
        }
        if (x->begun && h.first_offset == x->next) {
            if (!propose(s, batch, h.total_len, &h)) {
                return false;
            }
            x->next = end;
        }
        x->position += h.total_len;
    }
    return true;
}

/* A query's own stream reuses its lost offsets. A fence beyond its restored end would therefore
 * skip new results (T9). */
static void lower_fences(struct fences *fences, const struct cluster_map *map)
{
    for (uint32_t i = 0; i < fences->n; i++) {
        struct fence *f = fences->v[i];
        const struct map_stream *stream = cluster_map_stream_by_id(map, f->current.source.stream);
        const struct map_shard *source =
            stream != NULL && internal_stream_is(stream->name, INTERNAL_QUERY_ROWS)
                ? cluster_map_shard(stream, f->current.source.shard)
                : NULL;
        if (source != NULL) {
            f->last = min_u64(f->last, ((source->origin.end + 1) << JOB_QUERY_OUTPUT_BITS) - 1);
            f->count = 0;
        }
    }
}

static void adapt_state(struct shard *s, const struct map_shard *m, struct shard_state *state)
{
    state->opened = state->restored = true;
    state->closed = m->closed;
    state->reshard = 0;
    state->n_children = m->n_children;
    memcpy(state->children, m->children, sizeof state->children);
    state->manifest.released = state->manifest.stored;
    shard_describe(s, m, &state->identity, &state->settings);
    dedupe_mark_forgotten(state->dedupe); /* so that no stored batch counts as never written */
    if (m->stream->n_partitions > 0) {
        dedupe_mark_forgotten(dedupe_kafka_open(state->dedupe));
    }
    if (m->origin.with_cluster) {
        lower_fences(dedupe_fences(state->dedupe), s->lane->map);
    }
    if (state->items != NULL) {
        /* Each former owner of the store may have jumped, on whichever timeline. */
        uint64_t jumps = max_u64(s->lane->map->restored_owner, 1) - 1;
        items_skip_versions(state->items, ITEM_VERSION_JUMP, jumps * ITEM_VERSION_JUMP);
    }
}

static void propose_end(struct shard *s, const struct map_shard *m, struct shard_restore *x)
{
    uint32_t len;
    adapt_state(s, m, &x->state);
    uint8_t *snapshot = shard_snapshot_encode(&x->state, &len);
    if (snapshot != NULL) {
        struct out_buffer entry = {0};
        shard_entry_restored(out_room(&entry, SHARD_ENTRY_HEADER));
        out_append(&entry, snapshot, len);
        x->ended = propose(s, entry.data, entry.len, NULL);
        out_free(&entry);
        free(snapshot);
    }
}

/* Returns false if a piece has to wait for memory. */
static bool reserve_memory(struct lane *l, struct shard_restore *x, const struct tail_piece *piece)
{
    uint64_t bytes = l->node->settings.store_extent;
    if (x->reserved > 0 || piece->place.len < TRANSFER_SMALL_BYTES) {
        return true;
    }
    if (transfer_reserve(l->node->memory, l->number, TRANSFER_RESTORE, bytes, env_now_ms(l->env))) {
        x->reserved = bytes;
    }
    return x->reserved > 0;
}

void shard_restore_step(struct shard *s, const struct map_shard *m)
{
    struct shard_tier *t = shard_tier(s);
    if (env_now_ms(s->lane->env) < t->restore_retry_ms) {
        return;
    }
    if (t->restore == NULL && s->lane->tier->restores == RESTORES_MAX) {
        join_queue(t);
        return;
    }
    if (t->restore == NULL) {
        leave_queue(t);
        s->lane->tier->restores++;
        t->restore = xcalloc(1, sizeof *t->restore);
        shard_state_init(&t->restore->state);
        t->restore->loaded = m->origin.section.len == 0;
        t->restore->begun = s->state.restoring;
        t->restore->next = s->state.next;
    }
    struct shard_restore *x = t->restore;
    if (x->request != NULL || x->ended || !propose_batches(s, x)) {
        return;
    }
    const struct tail_piece *piece = find_piece(x);
    if (x->loaded && piece != NULL && !reserve_memory(s->lane, x, piece)) {
        return;
    }
    if (!x->loaded || piece != NULL) {
        request_bytes(s, x->loaded ? &piece->place : &m->origin.section);
    } else {
        propose_end(s, m, x);
    }
}
