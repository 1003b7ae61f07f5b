/* shard_restore.c: the leader of a restored shard fills its log from the backup.
 *
 * It proposes the batches that restore_source.h yields as they are, and then RESTORED with the
 * snapshot. Older records stay in the store. A new leader continues at the end of the log. */
#include <stdlib.h>

#include "proto/base.h"
#include "proto/internal_stream.h"
#include "proto/job.h"
#include "server/shard/shard_losses.h"
#include "server/state/map/map_recovery.h"
#include "server/tiering/shard/restore_source.h"
#include "server/tiering/shard/tier_impl.h"

enum { RESTORES_MAX = 8 /* per lane; each holds a piece or an extent */ };
#define ITEM_VERSION_JUMP (1ull << 32)

struct shard_restore {
    struct restore_source *source;
    bool active;       /* it counts against RESTORES_MAX */
    bool adapted;      /* the source's state is ready to be proposed */
    bool begun, ended; /* RESTORING and RESTORED have been proposed */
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

static void set_active(struct shard *s, bool active)
{
    s->lane->tier->restores += (unsigned)active - (unsigned)s->tier->restore->active;
    s->tier->restore->active = active;
}

void shard_restore_stop(struct shard *s)
{
    leave_queue(s->tier);
    struct shard_restore *x = s->tier != NULL ? s->tier->restore : NULL;
    if (x == NULL) {
        return;
    }
    struct shard_state *state = restore_source_state(x->source);
    if (x->ended && s->state.opened && s->state.losses == NULL) { /* RESTORED had to omit them */
        s->state.losses = state->losses;
        state->losses = NULL;
    }
    set_active(s, false);
    restore_source_close(x->source);
    free(x);
    s->tier->restore = NULL;
}

const char *shard_restore_error(const struct shard *s)
{
    if (s->tier == NULL || !shard_is_restoring(s)) {
        return NULL;
    }
    return s->tier->restore != NULL ? restore_source_error(s->tier->restore->source)
                                    : s->tier->restore_error;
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
    struct restore_proposal *p = xcalloc(1, sizeof *p);
    p->shard = s;
    const struct batch_header *h = batch != NULL ? batch : &(struct batch_header){0};
    if (group_propose(s->group, &p->propose, data, (uint32_t)len, h->first_offset,
                      batch_header_span(h), h->time_ms, on_applied) != 0) {
        group_buffer_free(data);
        free(p);
        return false;
    }
    return true;
}

/* Returns true once all batches are proposed. */
static bool propose_batches(struct shard *s, struct shard_restore *x)
{
    const uint8_t *batch;
    struct batch_header h;
    enum restore_status status;
    while ((status = restore_source_peek(x->source, &batch, &h)) == RESTORE_BATCH) {
        if (!x->begun) {
            uint8_t entry[SHARD_ENTRY_MAX];
            struct shard_entry e = {.kind = SHARD_ENTRY_RESTORING, .offset = h.first_offset};
            x->begun = propose(s, entry, shard_entry_encode(&e, entry), NULL);
        }
        if (!x->begun || !propose(s, batch, h.total_len, &h)) {
            return false;
        }
        restore_source_advance(x->source);
    }
    return status == RESTORE_END;
}

/* A query's own stream reuses its lost offsets. A fence beyond its restored end would therefore
 * skip new results (T9). Workers recognize a lowered fence, and stop the query. */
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
    shard_describe(s, m, &state->identity, &state->settings);
    dedupe_mark_forgotten(state->dedupe); /* so that no stored batch counts as never written */
    if (m->stream->n_partitions > 0) {
        dedupe_mark_forgotten(dedupe_kafka_open(state->dedupe));
    }
    if (m->origin.with_cluster) {
        lower_fences(dedupe_fences(state->dedupe), s->lane->map);
    }
    if (state->items == NULL && map_stream_has_items(m->stream)) {
        state->items = items_new(); /* its first items may have been written after the backup */
    }
    const struct internal_kind *kind = internal_stream_find(m->stream->name, NULL);
    const bool is_recovery = map_shard_origin_is_recovery(m);
    if (is_recovery) { /* the section may precede a trim (V6) */
        shard_state_entry(
            state, &(struct shard_entry){.kind = SHARD_ENTRY_TRIM, .trim = m->recovery.first});
    }
    if (kind != NULL && kind->dropped_items != NULL && !is_recovery) {
        items_remove_prefix(state->items, kind->dropped_items);
    }
    if (state->items != NULL) {
        /* Each former owner of the store may have jumped, on whichever timeline. */
        uint64_t jumps = max_u64(s->lane->map->restored_owner, 1) - 1;
        uint64_t recoveries = is_recovery ? m->recovery.number : 0;
        items_skip_versions(state->items,
                            is_recovery ? SHARD_RECOVERY_VERSION_JUMP : ITEM_VERSION_JUMP,
                            jumps * ITEM_VERSION_JUMP + recoveries * SHARD_RECOVERY_VERSION_JUMP);
    }
}

static void propose_end(struct shard *s, const struct map_shard *m, struct shard_restore *x)
{
    uint32_t len;
    struct shard_state *state = restore_source_state(x->source);
    if (!x->adapted) {
        x->adapted = true;
        adapt_state(s, m, state);
        restore_source_report(x->source, m);
    }
    uint8_t *snapshot = shard_snapshot_encode(state, &len);
    if (snapshot != NULL) {
        struct out_buffer entry = {0};
        shard_entry_restored(out_room(&entry, SHARD_ENTRY_HEADER));
        out_append(&entry, snapshot, len);
        x->ended = propose(s, entry.data, entry.len, NULL);
        out_free(&entry);
        free(snapshot);
    }
}

static struct shard_restore *open_restore(struct shard *s, const struct map_shard *m)
{
    struct restore_request request = {.shard.shard = m->shard,
                                      .resume = s->state.restoring,
                                      .first = s->state.first,
                                      .next = s->state.next};
    memcpy(request.shard.stream_id, m->stream->id, sizeof request.shard.stream_id);
    struct shard_restore *x = xcalloc(1, sizeof *x);
    x->source = restore_source_open(s, m, &request);
    x->begun = request.resume;
    return x;
}

/* A paused restore leaves its place to other shards. */
void shard_restore_step(struct shard *s, const struct map_shard *m)
{
    struct shard_tier *t = shard_tier(s);
    struct shard_restore *x = t->restore;
    if (x != NULL && restore_source_is_paused(x->source)) {
        set_active(s, false);
        return;
    }
    if ((x == NULL || !x->active) && s->lane->tier->restores >= RESTORES_MAX) {
        join_queue(t);
        return;
    }
    leave_queue(t);
    x = t->restore = x != NULL ? x : open_restore(s, m);
    if (!x->ended && propose_batches(s, x)) {
        propose_end(s, m, x);
    }
    set_active(s, !restore_source_is_paused(x->source));
}
