/* shard_copy.c: see shard_copy.h.
 *
 * A batch authenticates its stream's id, so the leader decrypts each one and encrypts it again. It
 * uploads the results as extents, and proposes only the manifest's entries and then RESTORED. The
 * records therefore need no space on any disk. A new leader continues at the end of the log. */
#include "server/tiering/shard/shard_copy.h"

#include <stdio.h>
#include <stdlib.h>

#include "proto/base.h"
#include "proto/batch_seal.h"
#include "server/keys/seal.h"
#include "server/shard/shard_losses.h"
#include "server/tiering/shard/restore_source.h"
#include "server/tiering/shard/tier_impl.h"
#include "server/tiering/store/store_upload.h"

enum {
    COPIES_MAX = 4,   /* per lane */
    HELD_EXTENTS = 2, /* one that it reads, and one that it writes */
    BYTES_PER_TURN = 1 << 20,
    RETRY_MS = 2000,
    KEY_RETRY_MS = 10000
};

struct shard_copy {
    struct shard *shard;
    struct restore_source *source;
    struct env_timer turn;
    uint64_t reserved; /* of the node's memory for transfers, also for the source */
    bool may_read;     /* false while it yields that memory to other transfers */
    struct extent_builder builder;
    struct store_upload upload;
    struct shard_entry entry; /* to propose once its object is stored; its kind is 0 if none */
    bool proposing;
    uint8_t *snapshot; /* for RESTORED */
    uint32_t snapshot_len;
    bool ends;           /* that is the final snapshot; an earlier one only saves the losses */
    bool unsaved_losses; /* the builder has placeholders that the shard's state does not list */
};

struct copy_proposal {
    struct group_propose propose;
    struct shard *shard;
    uint64_t term;
};

static struct extent_shard own_shard(const struct map_shard *m)
{
    struct extent_shard shard = {.shard = m->shard};
    memcpy(shard.stream_id, m->stream->id, sizeof shard.stream_id);
    return shard;
}

/* ---- ending ---- */

static void set_error(struct shard *s, const char *error)
{
    free(s->tier->restore_error);
    s->tier->restore_error = error != NULL ? xstrdup(error) : NULL;
}

void shard_copy_stop(struct shard *s)
{
    struct shard_copy *x = s->tier != NULL ? s->tier->copy : NULL;
    if (x != NULL) {
        store_upload_cancel(&x->upload);
        restore_source_close(x->source);
        env_timer_close(&x->turn);
        out_free(&x->builder.out);
        transfer_release(s->lane->node->memory, x->reserved);
        free(x->snapshot);
        free(x);
        s->tier->copy = NULL;
        s->lane->tier->copies--;
    }
}

/* The next attempt begins at the end of the log. */
static void fail(struct shard *s, const char *name, const char *reason, uint64_t retry_ms)
{
    char err[ERR_MAX];
    err_set(err, "%s: %s", name, reason);
    set_error(s, err);
    tier_log_failure(s->lane, "cannot copy a shard", name, reason);
    s->lane->metrics.restore_failures_total++;
    s->tier->restore_retry_ms = env_now_ms(s->lane->env) + retry_ms;
    shard_copy_stop(s);
}

/* ---- proposing ---- */

static void on_applied(struct group_propose *p, int status)
{
    struct copy_proposal *proposal = container_of(p, struct copy_proposal, propose);
    struct shard *s = proposal->shard;
    struct shard_copy *x = proposal->term == s->term ? s->tier->copy : NULL;
    free(proposal);
    if (x != NULL && (status != 0 || x->ends)) {
        shard_copy_stop(s);
    } else if (x != NULL) {
        free(x->snapshot);
        x->snapshot = NULL;
        x->snapshot_len = 0;
        x->proposing = false;
        x->entry = (struct shard_entry){0};
        shard_control_step(s);
    }
}

/* After a refusal, the next tick repeats the proposal. */
static void propose_entry(struct shard_copy *x)
{
    struct shard *s = x->shard;
    uint8_t head[SHARD_ENTRY_MAX];
    size_t head_len = SHARD_ENTRY_HEADER;
    if (x->snapshot != NULL) {
        shard_entry_restored(head);
    } else {
        head_len = shard_entry_encode(&x->entry, head);
    }
    uint32_t len = (uint32_t)head_len + x->snapshot_len;
    uint8_t *data = group_may_propose(s->group, len) == 0 ? group_buffer_alloc(len) : NULL;
    if (data == NULL) {
        return;
    }
    memcpy(data, head, head_len);
    if (x->snapshot != NULL) {
        memcpy(data + head_len, x->snapshot, x->snapshot_len);
    }
    struct copy_proposal *p = xmalloc(sizeof *p);
    *p = (struct copy_proposal){.shard = s, .term = s->term};
    x->proposing = group_propose(s->group, &p->propose, data, len, 0, 0, 0, on_applied) == 0;
    if (!x->proposing) {
        group_buffer_free(data);
        free(p);
    }
}

/* The copy has the source's offsets, times and aborts, but none of its producers and fences. */
static void prepare_end(struct shard_copy *x, const struct map_shard *m)
{
    struct shard *s = x->shard;
    const struct shard_state *source = restore_source_state(x->source);
    struct shard_state state = s->state; /* borrows its manifest and its empty tables */
    if (!state.restoring) {
        state.first = m->origin.end;
    } else if (state.manifest.n > 0 && source->first < state.manifest.refs[0].to) {
        state.first = max_u64(state.first, source->first); /* it was trimmed within a batch */
    }
    state.next = state.manifest.released = state.manifest.stored = m->origin.end;
    state.restoring = false;
    state.opened = true;
    state.closed = state.restored = m->ended;
    state.n_children = m->ended ? m->n_children : 0;
    memcpy(state.children, m->children, state.n_children * sizeof *state.children);
    state.time_ms = max_u64(state.time_ms, source->time_ms);
    state.highest_ms = source->highest_ms;
    state.losses = source->losses;
    state.transactions = source->transactions;
    shard_describe(s, m, &state.identity, &state.settings);
    x->snapshot = shard_snapshot_encode(&state, &x->snapshot_len);
    if (x->snapshot != NULL) {
        x->entry.kind = SHARD_ENTRY_RESTORED;
        x->ends = true;
        restore_source_report(x->source, m);
    }
}

/* The losses precede their placeholders, because the next attempt does not read those again. */
static void prepare_losses(struct shard_copy *x)
{
    struct shard_state state = x->shard->state;
    state.losses = restore_source_state(x->source)->losses;
    x->snapshot = shard_snapshot_encode(&state, &x->snapshot_len);
    if (x->snapshot != NULL) {
        x->entry.kind = SHARD_ENTRY_RESTORED;
        x->unsaved_losses = false;
        env_timer_start_ns(&x->turn, 0);
    }
}

/* ---- uploading ---- */

static void on_uploaded(struct store_upload *u, const char *name, const char *error)
{
    struct shard_copy *x = container_of(u, struct shard_copy, upload);
    struct shard *s = x->shard;
    struct lane *l = s->lane;
    if (error[0] != '\0') {
        if (l->tier->n_discards < TIER_DISCARDS_MAX) {
            snprintf(l->tier->discards[l->tier->n_discards++].name, OBJECT_NAME_MAX, "%s", name);
        }
        l->metrics.store_upload_failures_total++;
        fail(s, name, error, RETRY_MS);
        return;
    }
    set_error(s, NULL);
    l->metrics.store_uploads_total++;
    l->metrics.store_uploaded_bytes_total += u->len;
    l->metrics.restore_copied_bytes_total += x->entry.object.level == 0 ? x->entry.object.bytes : 0;
    uint64_t now_ms = env_now_ms(l->env);
    if (transfer_others_wait(l->node->memory, l->number, TRANSFER_RESTORE, now_ms) ||
        transfer_others_wait(l->node->memory, l->number, TRANSFER_UPLOAD, now_ms)) {
        x->may_read = false;
    }
    shard_control_step(s);
}

/* Takes over `data`, the object that x->entry describes. */
static void upload(struct shard_copy *x, const struct map_shard *m, uint8_t *data, size_t len)
{
    struct lane *l = x->shard->lane;
    const struct extent_shard shard = own_shard(m);
    char name[OBJECT_NAME_MAX];
    x->entry.object.owner = l->store->owner;
    tier_object_name(&shard, &x->entry.object, name);
    quota_take(&l->tier->rate, len, env_now_ms(l->env));
    x->upload = (struct store_upload){.store = &l->store->objects, .done = on_uploaded};
    store_upload_start(&x->upload, name, data, len);
}

static void upload_extent(struct shard_copy *x, const struct map_shard *m)
{
    if (x->unsaved_losses) {
        prepare_losses(x);
        return;
    }
    extent_builder_finish(&x->builder, env_random_u64(x->shard->lane->env), &x->entry.object);
    x->entry.kind = SHARD_ENTRY_STORED;
    x->entry.time_ms = x->entry.object.last_ms;
    struct out_buffer object = x->builder.out;
    x->builder.out = (struct out_buffer){0};
    x->builder.n = 0;
    upload(x, m, object.data, object.len);
}

/* Returns false if no page is due. */
static bool upload_page(struct shard_copy *x, const struct map_shard *m)
{
    const struct lane *l = x->shard->lane;
    const struct shard_manifest *manifest = &x->shard->state.manifest;
    uint32_t count = l->node->settings.test_page_refs != 0 ? l->node->settings.test_page_refs
                                                           : MANIFEST_PAGE_REFS;
    uint32_t at = manifest_find_page(manifest, count);
    if (at == manifest->n) {
        return false;
    }
    x->entry = (struct shard_entry){.kind = SHARD_ENTRY_PAGED, .salt = env_random_u64(l->env)};
    uint8_t *page = manifest_page_encode(manifest, at, count, x->entry.salt, &x->entry.object);
    upload(x, m, page, x->entry.object.meta_len);
    return true;
}

/* ---- batches ---- */

/* Writes the batch for the builder's stream into `out`, which has the same size. It keeps its KMS
 * key, so that disabling or destroying a key has the same effect on the copy as on the source. */
static int convert_batch(struct shard_copy *x, const uint8_t *batch, struct batch_header h,
                         uint8_t *out, const char **reason)
{
    struct sealer *sealer = x->shard->lane->sealer;
    uint32_t len = h.total_len;
    bool sealed = batch_is_sealed(batch);
    if (lost_batch_is(batch, len)) {
        memcpy(h.stream_id, x->builder.shard.stream_id, sizeof h.stream_id);
        lost_batch_make(&h, out);
        x->unsaved_losses = true;
        return SLUICE_E_OK;
    }
    int code = sealed ? sealer_unseal(sealer, batch, len, out, reason) : SLUICE_E_OK;
    if (!sealed) {
        memcpy(out, batch, len);
    }
    code = code != SLUICE_E_OK ? code : batch_header_decode(&h, out, len, false, reason);
    if (code != SLUICE_E_OK) {
        return code;
    }
    memcpy(h.stream_id, x->builder.shard.stream_id, sizeof h.stream_id);
    batch_header_encode(&h, out);
    if (sealed) {
        const uint8_t *key =
            keyring_blob_key((struct crypt_bytes){batch_data_key(batch, len), BATCH_DATA_KEY});
        int may_seal = sealer_may_seal(sealer, key, reason);
        if (may_seal <= 0) {
            return may_seal < 0 ? -may_seal : SLUICE_E_KEY_UNAVAILABLE;
        }
        sealer_seal(sealer, key, out, h.total_len);
    }
    return SLUICE_E_OK;
}

/* Returns false if the copy has failed, and has been freed. */
static bool add_batch(struct shard_copy *x, const struct map_shard *m, const uint8_t *batch,
                      const struct batch_header *h)
{
    if (x->builder.n == 0) {
        const struct extent_shard shard = own_shard(m);
        extent_builder_init(&x->builder, &shard, x->shard->lane->node->settings.store_extent);
    }
    uint8_t *converted = xmalloc(h->total_len);
    const char *reason = NULL;
    int code = convert_batch(x, batch, *h, converted, &reason);
    if (code == SLUICE_E_OK && !extent_builder_add(&x->builder, converted, h->total_len)) {
        code = SLUICE_E_CORRUPT;
    }
    free(converted);
    if (code != SLUICE_E_OK) {
        char record[ERR_MAX];
        err_set(record, "the record at offset %llu of the source",
                (unsigned long long)h->first_offset);
        fail(x->shard, record,
             reason != NULL && code != SLUICE_E_CORRUPT ? reason : sluice_error_text(code),
             KEY_RETRY_MS);
    }
    return code == SLUICE_E_OK;
}

/* Released records expire by the extent, so an extent spans at most an hour. */
static bool ends_extent(const struct shard_copy *x, const struct batch_header *next)
{
    const struct lane *l = x->shard->lane;
    return x->builder.n > 0 && (x->builder.out.len >= l->node->settings.store_extent ||
                                next->time_ms > x->builder.first_ms + tier_hour_ms(l));
}

/* Gives up its memory whenever the source is not reading, as during an outage. */
static void wait_for_source(struct shard_copy *x, const struct map_shard *m)
{
    const char *error = restore_source_error(x->source);
    if (error != NULL) {
        set_error(x->shard, error);
    }
    if (!restore_source_is_idle(x->source)) {
        return;
    }
    if (x->builder.n > 0) {
        upload_extent(x, m);
    } else {
        transfer_release(x->shard->lane->node->memory, x->reserved);
        x->reserved = 0;
    }
}

static void copy_batches(struct shard_copy *x, const struct map_shard *m)
{
    for (uint64_t bytes = 0; bytes < BYTES_PER_TURN;) {
        const uint8_t *batch;
        struct batch_header h;
        enum restore_status status = restore_source_peek(x->source, &batch, &h);
        if (status == RESTORE_WAITS) {
            wait_for_source(x, m);
            return;
        }
        if (status == RESTORE_END ? x->builder.n > 0 : ends_extent(x, &h)) {
            upload_extent(x, m);
            return;
        }
        if (status == RESTORE_END) {
            prepare_end(x, m);
            break;
        }
        if (!x->shard->state.restoring) {
            x->entry.kind = SHARD_ENTRY_RESTORING;
            x->entry.offset = h.first_offset;
            break;
        }
        if (!add_batch(x, m, batch, &h)) {
            return;
        }
        restore_source_advance(x->source);
        bytes += h.total_len;
    }
    env_timer_start_ns(&x->turn, 0);
}

/* ---- steps ---- */

static void on_turn(struct env_timer *t)
{
    shard_control_step(container_of(t, struct shard_copy, turn)->shard);
}

/* Returns NULL if the shard has to wait. */
static struct shard_copy *start_copy(struct shard *s, const struct map_shard *m)
{
    struct lane *l = s->lane;
    if (env_now_ms(l->env) < s->tier->restore_retry_ms || l->tier->copies == COPIES_MAX) {
        return NULL;
    }
    struct shard_copy *x = xcalloc(1, sizeof *x);
    if (env_timer_init(l->env, &x->turn, on_turn) != 0) {
        free(x);
        return NULL;
    }
    struct restore_request request = {.shard.shard = m->shard,
                                      .all = true,
                                      .may_read = &x->may_read,
                                      .resume = s->state.restoring,
                                      .first = s->state.first,
                                      .next = s->state.next};
    memcpy(request.shard.stream_id, m->origin.source_id, sizeof request.shard.stream_id);
    x->shard = s;
    x->source = restore_source_open(s, m, &request);
    l->tier->copies++;
    return s->tier->copy = x;
}

/* Returns false if it has to wait for memory, or for the limit `store-rate`. */
static bool acquire_resources(struct shard_copy *x)
{
    struct lane *l = x->shard->lane;
    uint64_t bytes = HELD_EXTENTS * l->node->settings.store_extent, now_ms = env_now_ms(l->env);
    if (x->builder.n == 0 && quota_wait_ms(&l->tier->rate, 1, now_ms) > 0) {
        return false;
    }
    if (x->reserved == 0 &&
        transfer_reserve(l->node->memory, l->number, TRANSFER_RESTORE, bytes, now_ms)) {
        x->reserved = bytes;
        x->may_read = true;
    }
    return x->reserved > 0;
}

void shard_copy_step(struct shard *s, const struct map_shard *m)
{
    const struct lane_store *store = s->lane->store;
    struct shard_copy *x = shard_tier(s)->copy;
    if (x != NULL && (x->proposing || x->upload.request != NULL)) {
        return;
    }
    if (x != NULL && x->entry.kind != 0) {
        propose_entry(x);
    } else if (store == NULL || !store->writable) {
        set_error(s, "the object store is paused, fenced, or unusable on this node");
        shard_copy_stop(s);
    } else if ((x != NULL || (x = start_copy(s, m)) != NULL) && acquire_resources(x) &&
               !upload_page(x, m)) {
        copy_batches(x, m);
    }
}
