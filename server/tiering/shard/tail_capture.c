/* tail_capture.c: a lane's part in a round of the continuous backup (server/tiering/README.md).
 *
 * It confirms that it still leads its shards, and then appends one shard after another to a tail:
 * the batches that the store lacks, and a section. A full tail is uploaded before the work goes on.
 * Shards are pinned only while their journal is read, so a hanging store cannot delay their end. */
#include <stdlib.h>

#include "proto/base.h"
#include "proto/internal_stream.h"
#include "server/keys/seal.h"
#include "server/state/map/map_internal.h"
#include "server/tiering/shard/section_draft.h"
#include "server/tiering/shard/tier_cut.h"
#include "server/tiering/shard/tier_impl.h"
#include "server/tiering/store/backup_state.h"
#include "server/tiering/store/store_upload.h"

enum {
    READ_BYTES = 1 << 20,
    STEPS_PER_TURN = 4,
    HELD_EXTENTS = 3, /* a piece, and a tail that was almost full before the previous piece */
    MEMORY_RETRY_MS = 10,
    STALL_MS = 2 * OBJECT_TIMEOUT_MS,
    NONCE_IDLE_ROUNDS = 3
};

struct captured_shard {
    struct tail_capture *capture;
    uint64_t group, term;
    struct group_fresh fresh;
    bool confirmed, done;
    bool expects_cut;
    bool needs_cut; /* it has items, which must not be newer than the streams (T9) */
    struct section_draft draft;
};

struct tail_capture {
    struct lane *lane;
    struct capture_request request;
    capture_done done;
    void *arg;
    struct captured_shard *shards;
    size_t n, current;
    size_t pending; /* confirmations and journal reads in flight */
    bool aborted, uncut;
    unsigned level; /* the cluster's feature level when it began */
    char error[ERR_MAX];
    struct env_timer turn;
    struct env_timer stall; /* stopped during uploads, whose progress the store checks */
    /* The tail that is being assembled. */
    struct out_buffer tail;
    uint64_t reserved; /* of the node's memory for transfers */
    uint64_t nonce;
    struct store_upload upload;
    /* The current shard. Its draft has no snapshot until it has begun. */
    struct shard *reading; /* pinned */
    struct batch_read read;
    struct extent_builder builder;
};

/* ---- ending ---- */

static struct shard *find_leader(const struct captured_shard *c)
{
    struct shard *s = shard_find(c->capture->lane, c->group);
    return s != NULL && s->phase == SHARD_RUNNING && s->leading && s->term == c->term ? s : NULL;
}

static void free_when_idle(struct tail_capture *x)
{
    if (x->pending > 0) {
        return;
    }
    for (size_t i = 0; i < x->n; i++) {
        section_draft_deinit(&x->shards[i].draft);
    }
    free(x->shards);
    out_free(&x->builder.out);
    out_free(&x->tail);
    transfer_release(x->lane->node->memory, x->reserved);
    free(x);
}

/* With `stored`, all tails are in the store, so later sections may refer to them. */
static void finish(struct tail_capture *x, bool stored)
{
    struct backup_table table = {0};
    for (size_t i = 0; stored && i < x->n; i++) {
        struct captured_shard *c = &x->shards[i];
        struct shard *s = c->done ? shard_find(x->lane, c->group) : NULL;
        if (c->done) {
            backup_table_add(&table, &c->draft.entry);
        }
        if (s != NULL) {
            struct shard_backup *b = &shard_tier(s)->backup;
            tail_chain_deinit(&b->chain);
            b->owner = x->request.owner;
            b->entry = c->draft.entry;
            b->stable_end = c->draft.stable_end;
            b->chain = c->draft.chain;
            c->draft.chain = (struct tail_chain){0};
        }
    }
    for (size_t i = 0; i < x->n; i++) {
        struct shard *s = find_leader(&x->shards[i]);
        if (s != NULL) { /* the checkpoints of the next round are past these rows */
            shard_tier(s)->backup.trim_limit = s->direct_done;
        }
    }
    tier_cut_end(x->lane);
    x->aborted = true;
    x->lane->tier->capture = NULL;
    env_timer_close(&x->turn);
    env_timer_close(&x->stall);
    store_upload_cancel(&x->upload);
    x->done(x->arg, &table, x->uncut, x->error);
    free_when_idle(x);
}

void tail_capture_abort(struct lane *l)
{
    if (l->tier != NULL && l->tier->capture != NULL) {
        err_set(l->tier->capture->error, "the node is stopping");
        finish(l->tier->capture, false);
    }
}

static void on_stalled(struct env_timer *t)
{
    struct tail_capture *x = container_of(t, struct tail_capture, stall);
    err_set(x->error, "its capture has made no progress for two minutes");
    finish(x, false);
}

static void end_shard(struct tail_capture *x)
{
    struct section_draft *d = &x->shards[x->current].draft;
    free(d->snapshot);
    d->snapshot = NULL;
    out_free(&x->builder.out);
    x->builder.n = 0;
    x->current++;
}

static void skip_shard(struct tail_capture *x, const char *reason)
{
    const struct map_shard *m =
        cluster_map_shard_by_group(x->lane->map, x->shards[x->current].group);
    if (m != NULL) {
        err_set(x->error, "shard %u of %s: %s", m->shard, m->stream->name, reason);
    }
    end_shard(x);
}

/* ---- tails ---- */

/* A nonce that repeats takes no space in compact sections. A new one is needed if the round is
 * repeated, and after a pause, which may mean that this is a copy of a running machine. */
static uint64_t choose_nonce(struct lane *l, const struct capture_request *r, unsigned level)
{
    struct tail_series *last = &l->tier->tails[r->items];
    bool repeats = level >= FEATURE_LEVEL_POINTS && last->round != 0 && r->round > last->round &&
                   r->began_ms - last->began_ms < NONCE_IDLE_ROUNDS * backup_round_ms(&l->settings);
    *last = (struct tail_series){.nonce = repeats ? last->nonce : env_random_u64(l->env),
                                 .round = r->round,
                                 .began_ms = r->began_ms};
    return last->nonce;
}

static bool is_compact(const struct tail_capture *x)
{
    return x->level >= FEATURE_LEVEL_POINTS;
}

static void on_uploaded(struct store_upload *u, const char *name, const char *error)
{
    struct tail_capture *x = container_of(u, struct tail_capture, upload);
    if (error[0] != '\0') {
        x->lane->metrics.store_upload_failures_total++;
        err_set(x->error, "cannot write %s: %s", name, error);
        finish(x, false);
        return;
    }
    x->lane->metrics.backup_tail_bytes_total += u->len;
    env_timer_start_ns(&x->turn, 0);
}

static struct tail_place place_at_end(const struct tail_capture *x)
{
    return (struct tail_place){
        .round = x->request.round, .nonce = x->nonce, .position = (uint32_t)x->tail.len};
}

static void upload_tail(struct tail_capture *x)
{
    if (!x->lane->store->writable) {
        err_set(x->error, "the store is not writable");
        finish(x, false);
        return;
    }
    char name[OBJECT_NAME_MAX];
    struct tail_place place = place_at_end(x);
    tail_name_format(&place, name);
    env_timer_stop(&x->stall);
    store_upload_start(&x->upload, name, x->tail.data, x->tail.len);
    x->tail = (struct out_buffer){0};
    x->nonce++;
}

/* ---- one shard ---- */

static void end_piece(struct tail_capture *x)
{
    struct tail_piece piece = {.place = place_at_end(x)};
    tail_piece_append(&x->tail, &piece, &x->builder, is_compact(x));
    out_free(&x->builder.out);
    x->builder.n = 0;
    tail_chain_add(&x->shards[x->current].draft.chain, &piece);
}

static void add_batches(struct tail_capture *x)
{
    struct batch_read *r = &x->read;
    bool ok = r->status == 0;
    for (unsigned i = 0; ok && i < r->n; i++) {
        ok = extent_builder_add(&x->builder, r->reads[i].data, r->reads[i].place.len);
    }
    batch_read_end(r);
    r->offset = r->next_offset;
    if (!ok) {
        skip_shard(x, "its records were just trimmed, or are damaged on this replica");
    } else if (r->offset >= r->limit ||
               x->builder.out.len >= x->lane->node->settings.store_extent) {
        end_piece(x);
    }
}

static void on_read(struct batch_read *r)
{
    struct tail_capture *x = container_of(r, struct tail_capture, read);
    struct shard *s = x->reading;
    x->pending--;
    if (x->aborted) {
        batch_read_end(r);
        free_when_idle(x);
    } else {
        add_batches(x);
        env_timer_start_ns(&x->turn, 0);
    }
    shard_unpin(s);
}

/* Returns false if the tail has to wait for memory before it grows. */
static bool reserve_memory(struct tail_capture *x)
{
    struct lane *l = x->lane;
    uint64_t bytes = HELD_EXTENTS * l->node->settings.store_extent;
    if (x->reserved > 0 || x->tail.len + x->builder.out.len < TRANSFER_SMALL_BYTES) {
        return true;
    }
    if (transfer_reserve(l->node->memory, l->number, TRANSFER_BACKUP, bytes, env_now_ms(l->env))) {
        x->reserved = bytes;
    }
    return x->reserved > 0;
}

/* Returns false if the read completes or begins later. */
static bool read_batches(struct tail_capture *x, struct shard *s)
{
    uint64_t target = x->lane->node->settings.store_extent;
    if (!reserve_memory(x)) {
        env_timer_start_ms(&x->turn, MEMORY_RETRY_MS);
        return false;
    }
    if (x->builder.n == 0) {
        struct extent_shard shard = tier_shard_of(s);
        extent_builder_init(&x->builder, &shard, target);
        x->builder.blocks_max = is_compact(x) ? 1 : EXTENT_BLOCKS_MAX;
    }
    x->read.max_bytes = (uint32_t)min_u64(READ_BYTES, target - x->builder.out.len);
    x->read.done = on_read;
    if (batch_read_begin(s->batches, &x->read) != 0) {
        add_batches(x);
        return true;
    }
    x->pending++;
    x->reading = s;
    shard_pin(s);
    return false;
}

static void add_section(struct tail_capture *x, struct captured_shard *c)
{
    c->draft.entry.section = place_at_end(x);
    struct crypt_bytes snapshot = {c->draft.snapshot, c->draft.snapshot_len};
    const struct keyring *ring = sealer_keys(x->lane->sealer);
    struct env *env = x->lane->env;
    int code = SLUICE_E_TOO_LARGE;
    if (c->draft.chain.n <= TAIL_PIECES_MAX) {
        code = is_compact(x) ? tail_section_append_compact(&x->tail, &c->draft.entry,
                                                           &c->draft.chain, snapshot, ring, env)
                             : tail_section_append(&x->tail, &c->draft.entry, &c->draft.chain,
                                                   snapshot, ring, env);
    }
    if (code != SLUICE_E_OK) {
        skip_shard(x, sluice_error_text(code));
        return;
    }
    c->done = true;
    end_shard(x);
}

static void begin_shard(struct tail_capture *x, struct captured_shard *c, struct shard *s)
{
    const char *err = NULL;
    if (!tier_cut_take(s, x->request.cut, &c->draft)) {
        if (c->needs_cut) {
            end_shard(x);
            return;
        }
        x->uncut |= c->expects_cut && s->state.next > 0;
        err = section_draft_begin(&c->draft, s, &x->request, x->level);
    }
    x->read.offset = c->draft.from;
    x->read.limit = c->draft.entry.end;
    if (err != NULL) {
        skip_shard(x, err);
    } else if (c->draft.snapshot == NULL) {
        c->done = true;
        end_shard(x);
    }
}

/* Does one bounded step. Returns false if the capture has to wait, or has ended. */
static bool step(struct tail_capture *x)
{
    bool last = x->current == x->n;
    if (x->tail.len >= x->lane->node->settings.store_extent || (last && x->tail.len > 0)) {
        upload_tail(x);
        return false;
    }
    if (last) {
        finish(x, true);
        return false;
    }
    struct captured_shard *c = &x->shards[x->current];
    struct shard *s = c->confirmed ? find_leader(c) : NULL;
    if (s == NULL) {
        end_shard(x);
    } else if (c->draft.snapshot == NULL) {
        begin_shard(x, c, s);
    } else if (x->read.offset < x->read.limit) {
        return read_batches(x, s);
    } else {
        add_section(x, c);
    }
    return true;
}

static void on_turn(struct env_timer *t)
{
    struct tail_capture *x = container_of(t, struct tail_capture, turn);
    env_timer_start_ms(&x->stall, STALL_MS);
    for (unsigned i = 0; i < STEPS_PER_TURN; i++) {
        if (!step(x)) {
            return;
        }
    }
    env_timer_start_ns(&x->turn, 0);
}

/* ---- starting ---- */

static void on_confirmed(struct group_fresh *f, int status)
{
    struct captured_shard *c = container_of(f, struct captured_shard, fresh);
    struct tail_capture *x = c->capture;
    c->confirmed = status == 0;
    x->pending--;
    if (x->aborted) {
        free_when_idle(x);
    } else if (x->pending == 0) {
        env_timer_start_ns(&x->turn, 0);
    }
}

/* Without restore points, an object may be deleted once a complete round has begun after its trim
 * (T5). */
static void advance_deletion_limit(struct shard *s, const struct capture_request *r)
{
    struct shard_backup *b = &shard_tier(s)->backup;
    bool covered = b->noted_round != 0 && r->complete_round > b->noted_round;
    if (covered) {
        b->first = b->noted_first;
        b->floor = r->floors_len == 0 ? b->first : b->floor;
    }
    if (covered || b->noted_round == 0) {
        b->noted_round = r->round;
        b->noted_first = s->state.first;
    }
}

static void confirm_shard(struct tail_capture *x, struct shard *s, const struct map_stream *stream)
{
    struct captured_shard *c = &x->shards[x->n++];
    *c = (struct captured_shard){.capture = x,
                                 .group = s->group_id,
                                 .term = s->term,
                                 .expects_cut =
                                     x->request.cut != 0 && map_stream_takes_commits(stream),
                                 .needs_cut = !x->request.items && map_stream_has_items(stream)};
    x->pending++;
    group_fresh_read(s->group, &c->fresh, on_confirmed);
}

static void add_shard(struct tail_capture *x, struct shard *s)
{
    const struct map_shard *m = section_draft_find_shard(s);
    if (m == NULL) {
        return;
    }
    if (map_stream_has_items(m->stream) != x->request.items) {
        if (tier_cut_has(s, x->request.cut)) {
            confirm_shard(x, s, m->stream);
        }
        return;
    }
    advance_deletion_limit(s, &x->request);
    if ((!x->request.items && !lane_store_includes(x->lane, m->stream->id)) ||
        (internal_stream_is(m->stream->name, INTERNAL_QUERY_ROWS) && !tier_hold_trims(s))) {
        return;
    }
    confirm_shard(x, s, m->stream);
}

const char *tail_capture_check_lane(const struct lane *l, const struct capture_request *r)
{
    if (!l->serving || l->stopping) {
        return "the node is starting or stopping";
    }
    if (l->store != NULL && l->store->objects == NULL) {
        return l->store->error;
    }
    if (l->store == NULL || !l->store->backs_up || !l->store->writable ||
        l->store->owner != r->owner || l->store->handover < r->handover) {
        return "the node does not have the store's current configuration yet";
    }
    return l->tier != NULL && l->tier->capture != NULL ? "an earlier round is still running" : NULL;
}

void tail_capture_start(struct lane *l, const struct capture_request *r, capture_done done,
                        void *arg)
{
    const char *err = tail_capture_check_lane(l, r);
    struct tail_capture *x = xcalloc(1, sizeof *x);
    if (err != NULL || env_timer_init(l->env, &x->turn, on_turn) != 0 ||
        env_timer_init(l->env, &x->stall, on_stalled) != 0) {
        env_timer_close(&x->turn);
        free(x);
        done(arg, &(struct backup_table){0}, false, err != NULL ? err : "out of memory");
        return;
    }
    env_timer_start_ms(&x->stall, STALL_MS);
    tier_sweep_set_floors(l, r->floors, r->floors_len);
    lane_tier(l)->capture = x;
    x->lane = l;
    x->request = *r;
    x->done = done;
    x->arg = arg;
    x->level = l->map->level;
    x->nonce = choose_nonce(l, r, x->level);
    x->upload = (struct store_upload){.store = &l->store->objects, .done = on_uploaded};
    x->shards = xcalloc(l->n_shards + 1, sizeof *x->shards);
    struct shard *s;
    LIST_FOREACH(s, &l->shards, others)
    {
        if (r->rewrite && s->tier != NULL) { /* a follower may lead again, and continue its chain */
            s->tier->backup.owner = 0;
        }
        add_shard(x, s);
    }
    if (x->pending == 0) {
        env_timer_start_ns(&x->turn, 0);
    }
}
