/* The producer: puts, routing, completion, flush.
 *
 * A put finds the shard by its hash key and copies the record into the shard's open batch. The batch goes at once when it is
 * full; else at the end of the loop's turn if nothing of the shard is in flight; else when an answer arrives. So batches grow by
 * themselves with the load, and a lone record waits for nothing. */
#include <stdio.h>
#include <stdlib.h>

#include "client/lib/partitions.h"
#include "client/lib/producer_impl.h"
#include "client/lib/stopped.h"
#include "proto/internal_stream.h"
#include "proto/util/lower_bound.h"

enum {
    BATCH_BYTES_DEFAULT = 64 << 10, BATCH_BYTES_WAITING_MAX = 1 << 20, FLIGHT_BYTES_DEFAULT = 4 << 20, BUFFERED_DEFAULT = 32 << 20,
    SPARE_MAX = 64, TICK_MS = 100,
    MAP_MS = 30000,    /* how old the map of a stream on demand may be: its distribution may change */
    OTHER_MAPS_MAX = 20 /* maps of another incarnation than the one given, before it is taken for gone: each is another node's or 50 ms newer */
};

static void producer_task(struct env_task *t);
static void producer_map_changed(struct stream_watch *w, int code, const char *message);
static void producer_tick(struct env_timer *t);

/* A closed shard stays in the map until its queue is resolved and its records have moved (F21). */
static bool producer_needs_shard(const struct stream_watch *w, const struct shard *shard)
{
    const struct sluice_producer *p = container_of(w, struct sluice_producer, watch);
    return p->n_queues > 0 && producer_route(p, &shard->first)->shard == shard->id;
}

/* ---- opening and closing --------------------------------------------------------------------------------------------------- */

int sluice_producer_open(struct sluice_client *c, const char *stream, const struct sluice_producer_options *o, struct sluice_producer **out)
{
    return client_producer_open_for(c, NULL, stream, o, out);
}

int client_producer_open_for(struct sluice_client *c, struct blob *prefix, const char *stream,
                             const struct sluice_producer_options *o, struct sluice_producer **out)
{
    if (stream == NULL || stream[0] == '\0' || c->closing) {
        return SLUICE_E_INVALID;
    }
    struct sluice_producer *p = xcalloc(1, sizeof *p);
    p->client = c;
    p->prefix = client_ref_prefix(c, prefix);
    if (o != NULL) {
        p->options = *o;
    }
    struct sluice_producer_options *po = &p->options;
    bool batch_given = po->batch_bytes != 0;
    po->batch_bytes = batch_given ? po->batch_bytes : BATCH_BYTES_DEFAULT;
    po->bytes_in_flight = po->bytes_in_flight != 0 ? po->bytes_in_flight : FLIGHT_BYTES_DEFAULT;
    po->batches_in_flight = po->batches_in_flight >= 1 && po->batches_in_flight <= 5 ? po->batches_in_flight : 5;
    if (po->not_idempotent) {
        po->batches_in_flight = 1; /* without sequences a retry could overtake */
    }
    p->batch_bytes_waiting = batch_given ? po->batch_bytes : (uint32_t)max_u64(po->batch_bytes, min_u64(po->bytes_in_flight / po->batches_in_flight, BATCH_BYTES_WAITING_MAX));
    po->buffered_bytes_max = po->buffered_bytes_max != 0 ? po->buffered_bytes_max : BUFFERED_DEFAULT;
    p->total_timeout = po->delivery_timeout_ms != 0 && !c->owner->builtin_timeouts;
    po->delivery_timeout_ms = po->delivery_timeout_ms != 0 ? po->delivery_timeout_ms : 120000;
    env_random(c->env, p->id, sizeof p->id);
    p->id[0] |= 1; /* all zero means: not idempotent */
    p->opened_ns = env_now_ns(c->env);
    memcpy(&p->turn, p->id + 4, sizeof p->turn); /* producers begin at different shards */
    memcpy(&p->hash_number, p->id + 8, sizeof p->hash_number);
    STAILQ_INIT(&p->flushes);
    p->stream = stream_get(c, stream);
    p->rewinds = p->stream->rewinds;
    p->watch.changed = producer_map_changed;
    p->watch.needs = producer_needs_shard;
    stream_watch_add(p->stream, &p->watch);
    env_timer_init(c->env, &p->tick, producer_tick);
    env_timer_init(c->env, &p->map_timer, partitions_poll);
    partitions_follow(p);
    if (o != NULL && o->stream_id != NULL) {
        memcpy(p->stream_id, o->stream_id, sizeof p->stream_id);
        p->incarnation_given = true;
    }
    if (p->stream->has_map) {
        producer_routes_build(p);
    } else {
        stream_refresh(p->stream);
    }
    *out = p;
    return 0;
}

static void free_task(struct env_task *t)
{
    struct sluice_producer *p = container_of(t, struct sluice_producer, task);
    if (p->resolving > 0) {
        return;
    }
    for (uint32_t i = 0; i < p->n_queues; i++) {
        queue_free(p->queues[i]);
    }
    while (p->spare != NULL) {
        struct out_batch *b = p->spare;
        p->spare = b->next;
        free(b->entries);
        free(b);
    }
    free(p->queues);
    free(p->first);
    free(p->first_high);
    blob_release(p->prefix);
    free(p);
}

/* Completes everything with one code. Puts made by the callbacks are refused by then. One of them may close the producer, which completes what is left and closes the timers. */
static void complete_all(struct sluice_producer *p, int code, const char *message)
{
    for (uint32_t i = 0; i < p->n_queues; i++) {
        env_timer_stop(&p->queues[i]->timer);
    }
    for (uint32_t i = 0; i < p->n_queues; i++) {
        struct queue *q = p->queues[i];
        if (q->open != NULL) {
            queue_seal(q);
        }
        queue_requeue(q, true);
        while (q->head != NULL) {
            struct out_batch *b = q->head;
            queue_unlink(q, b);
            if (b->state == BATCH_DONE) {
                producer_complete(q, b, 0, SLUICE_DONE, "");
            } else if (b->maybe) {
                producer_complete(q, b, SLUICE_E_UNKNOWN_OUTCOME, SLUICE_UNKNOWN, message);
            } else {
                producer_complete(q, b, code, SLUICE_REJECTED, message);
            }
        }
    }
}

static void producer_fail(struct sluice_producer *p, int code, const char *message)
{
    if (p->error != 0) {
        return;
    }
    p->error = code;
    snprintf(p->error_text, sizeof p->error_text, "%s", message);
    complete_all(p, code, p->error_text);
    if (!p->closing) {
        env_defer(p->client->env, &p->task, producer_task);
    }
}

void sluice_producer_close(struct sluice_producer *p)
{
    sluice_assert(!p->closing);
    p->closing = true;
    if (p->error == 0) {
        p->error = SLUICE_E_SHUTTING_DOWN;
        snprintf(p->error_text, sizeof p->error_text, "the producer was closed");
    }
    complete_all(p, p->error, p->error_text); /* also if it has failed: this may be a callback of that */
    while (!STAILQ_EMPTY(&p->flushes)) {
        struct flush_wait *f = STAILQ_FIRST(&p->flushes);
        STAILQ_REMOVE_HEAD(&p->flushes, next);
        free(f);
    }
    stream_watch_remove(&p->watch);
    stream_put(p->stream);
    env_timer_close(&p->tick);
    env_timer_close(&p->map_timer);
    for (uint32_t i = 0; i < p->n_queues; i++) {
        env_timer_close(&p->queues[i]->timer);
    }
    /* The caller may be inside one of this producer's callbacks: the memory goes at the end of the turn. If the task is
     * queued already, it sees `closing`. */
    env_defer(p->client->env, &p->task, producer_task);
}

void producer_free_later(struct sluice_producer *p)
{
    env_defer(p->client->env, &p->task, producer_task);
}

/* ---- batches --------------------------------------------------------------------------------------------------------------- */

static struct out_batch *producer_batch_take(struct sluice_producer *p, struct queue *q)
{
    struct out_batch *b = p->spare;
    if (b != NULL) {
        p->spare = b->next;
        p->n_spare--;
        struct done_entry *entries = b->entries;
        uint32_t cap = b->entries_cap;
        *b = (struct out_batch){.entries = entries, .entries_cap = cap};
    } else {
        b = xcalloc(1, sizeof *b);
    }
    b->queue = q;
    b->flush_gen = p->flush_gen;
    p->outstanding++;
    return b;
}

static void producer_batch_free(struct sluice_producer *p, struct out_batch *b)
{
    blob_release(b->blob);
    b->blob = NULL;
    if (p->n_spare < SPARE_MAX) {
        b->next = p->spare;
        p->spare = b;
        p->n_spare++;
    } else {
        free(b->entries);
        free(b);
    }
}

static void flush_count(struct sluice_producer *p, uint64_t gen)
{
    struct flush_wait *f;
    STAILQ_FOREACH (f, &p->flushes, next) {
        if (gen < f->gen) {
            f->batches--;
        }
    }
}

/* Ends a batch that has left its queue's list: calls back for each record, in order. */
void producer_complete(struct queue *q, struct out_batch *b, int code, enum sluice_outcome outcome, const char *message)
{
    struct sluice_producer *p = q->p;
    struct sluice_put_result r = {.code = code, .outcome = outcome, .message = message, .shard = q->shard, .offset = b->first_offset,
                                  .time_ms = b->time_ms, .shard_created_s = b->shard_created_s, .attempts = b->attempts,
                                  .duplicate = b->duplicate, .producer_user = p->options.user, .throttled = b->throttled,
                                  .reason = code == p->limit_code ? p->limit_reason : SLUICE_REASON_NONE};
    p->buffered -= b->cost;
    p->outstanding--;
    flush_count(p, b->flush_gen); /* before the callbacks: a flush that one of them begins does not count this batch */
    uint64_t *counter = code == 0 ? &p->stats.acked : outcome == SLUICE_UNKNOWN ? &p->stats.unknown : &p->stats.failed;
    *counter += b->count;
    if (p->hooks != NULL) {
        p->hooks->ended(p->hooks, b, code, outcome);
    }
    for (uint32_t i = 0; i < b->count; i++) {
        if (b->entries[i].cb != NULL) {
            b->entries[i].cb(&r, b->entries[i].user);
        } else if (code != 0 && p->unreported == 0) {
            p->unreported = code;
            snprintf(p->unreported_text, sizeof p->unreported_text, "%s",
                     message[0] != '\0' ? message : sluice_error_text(code));
        }
        r.offset++;
    }
    producer_batch_free(p, b);
    if (!p->closing) {
        env_defer(p->client->env, &p->task, producer_task);
    }
}

/* ---- routing --------------------------------------------------------------------------------------------------------------- */

static uint64_t hash_high(const struct hash128 *h)
{
    uint64_t v;
    memcpy(&v, h->b, sizeof v);
    return __builtin_bswap64(v);
}

struct queue *producer_route(const struct sluice_producer *p, const struct hash128 *hash)
{
    /* The last queue whose first hash key is not above the record's. */
    uint64_t high = hash_high(hash);
    size_t after = LOWER_BOUND(i, p->n_queues, p->first_high[i] <= high);
    if (after > 0 && p->first_high[after - 1] == high) { /* rare: the lower halves decide */
        after = LOWER_BOUND(i, after, hash_compare(&p->first[i], hash) <= 0);
    }
    return p->queues[after > 0 ? after - 1 : 0];
}

void producer_routes_build(struct sluice_producer *p)
{
    const struct stream *s = p->stream;
    uint32_t n;
    struct shard **open = stream_open_shards(s, &n);
    bool another = p->incarnation_given && memcmp(p->stream_id, s->id, sizeof p->stream_id) != 0;
    if (another || open == NULL) {
        free(open);
        stream_refresh(p->stream); /* the stream is being made (anew), or a reshard is under way */
        return;
    }
    memcpy(p->stream_id, s->id, sizeof p->stream_id);
    struct queue **queues = xcalloc(n, sizeof(struct queue *));
    uint64_t *first_high = xcalloc(n, sizeof *first_high);
    struct hash128 *first = xcalloc(n, sizeof *first);
    for (uint32_t i = 0; i < n; i++) {
        first[i] = open[i]->first;
        first_high[i] = hash_high(&first[i]);
        for (uint32_t j = 0; j < p->n_queues; j++) {
            if (p->queues[j] != NULL && p->queues[j]->shard == open[i]->id) {
                queues[i] = p->queues[j];
                p->queues[j] = NULL;
                break;
            }
        }
        if (queues[i] == NULL) {
            queues[i] = queue_new(p, open[i]->id);
            queues[i]->epoch = p->first_epoch;
            queues[i]->created_s = open[i]->created_s;
        }
    }
    for (uint32_t j = 0; j < p->n_queues; j++) {
        sluice_assert(p->queues[j] == NULL); /* producer_reroute() took the others out */
    }
    free(p->queues);
    free(p->first_high);
    free(p->first);
    free(open);
    p->queues = queues;
    p->first_high = first_high;
    p->first = first;
    p->n_queues = n;
    p->open = true;
}

static void producer_map_changed(struct stream_watch *w, int code, const char *message)
{
    struct sluice_producer *p = container_of(w, struct sluice_producer, watch);
    if (p->error != 0) {
        return;
    }
    if (code == SLUICE_E_NOT_FOUND) {
        producer_fail(p, code, message);
        return;
    }
    if (code == 0 && internal_stream_is(p->stream->name, INTERNAL_COMPACTED_COPY)) {
        /* Its shards' ranges overlap, so the producer would wait for a usable map forever. */
        producer_fail(p, SLUICE_E_REFUSED, "only its compactor may write to this stream");
        return;
    }
    bool refused = map_refused(code);
    if (refused && (!p->open || p->closed_queues > 0)) { /* without the map nothing can be put, or not what belongs to a closed shard */
        producer_fail(p, code, message);
        return;
    }
    if (code == 0 && !p->open && p->incarnation_given && memcmp(p->stream_id, p->stream->id, sizeof p->stream_id) != 0 && ++p->other_maps >= OTHER_MAPS_MAX) {
        producer_fail(p, SLUICE_E_NOT_FOUND, "the stream was deleted and recreated");
        return;
    }
    if (code != 0) {
        uint64_t limit_ms = p->options.delivery_timeout_ms, now = env_now_ns(p->client->env);
        if (!p->open && limit_ms < UINT64_MAX / 1000000u && now - p->opened_ns >= limit_ms * 1000000u) {
            producer_fail(p, code, message); /* nothing could be put in all that time */
        } else if (!p->open || p->closed_queues > 0) {
            stream_refresh(p->stream);
        } else if (p->map_wait_ns != 0) { /* the next put requests the map again, or times out */
            env_defer(p->client->env, &p->task, producer_task);
        }
        return;
    }
    if (p->open && memcmp(p->stream_id, p->stream->id, sizeof p->stream_id) != 0) {
        producer_fail(p, SLUICE_E_NOT_FOUND, "the stream was deleted and recreated");
        return;
    }
    partitions_follow(p);
    if (p->rewinds != p->stream->rewinds) {
        producer_follow_rewind(p);
    }
    producer_follow_expiry(p);
    if (p->closing || p->error != 0) {
        return;
    }
    if (!p->open) {
        producer_routes_build(p);
    } else if (p->closed_queues > 0) {
        producer_reroute(p);
    }
    if (p->open) {
        uint64_t now = env_now_ns(p->client->env);
        for (uint32_t i = 0; i < p->n_queues; i++) {
            queue_check(p->queues[i], now);
        }
    }
    env_defer(p->client->env, &p->task, producer_task);
}

/* ---- putting --------------------------------------------------------------------------------------------------------------- */

static void queue_mark_dirty(struct queue *q)
{
    if (!q->dirty) {
        struct sluice_producer *p = q->p;
        q->dirty = true;
        LIST_INSERT_HEAD(&p->dirty, q, others_dirty);
        env_defer(p->client->env, &p->task, producer_task);
    }
}

/* How large the open batch may grow. One that must wait for the window anyway takes more, so that the window's bytes and not its batches are what limits a shard. */
static uint32_t batch_limit(const struct queue *q)
{
    const struct sluice_producer *p = q->p;
    return q->unsent != NULL || q->n_sent >= p->options.batches_in_flight ? q->batch_room : p->options.batch_bytes;
}

bool producer_batch_full(const struct queue *q, const struct sluice_record *r,
                         const struct batch_extras *x)
{
    if (q->open == NULL) {
        return false;
    }
    size_t len = batch_builder_size_with(&q->builder, r->key_len, r->data_len, r->hash != NULL);
    len += x != NULL ? batch_builder_extras_size(&q->builder, x) : 0;
    return len > batch_limit(q) || q->open->count >= q->batch_records;
}

int producer_add(struct sluice_producer *p, struct queue *q, const struct sluice_record *r,
                 const struct batch_extras *x, const struct hash128 *hash, sluice_put_cb cb,
                 void *user, uint64_t created_ns)
{
    if (producer_batch_full(q, r, x)) {
        queue_seal(q);
        queue_pump(q);
        if (p->error != 0) {
            return p->error;
        }
    }
    int code = x != NULL ? builder_add_with_extras(&q->builder, r, x, hash)
                         : batch_builder_add(&q->builder, r->key, r->key_len, r->data, r->data_len,
                                             hash, r->hash != NULL);
    if (code != 0) {
        return code;
    }
    struct out_batch *b = q->open;
    if (b == NULL) {
        b = q->open = producer_batch_take(p, q);
        b->created_ns = created_ns;
    }
    b->created_ns = min_u64(b->created_ns, created_ns); /* records of two merged shards meet here: the older one's deadline is the batch's */
    if (b->count == b->entries_cap) {
        b->entries_cap = b->entries_cap == 0 ? 16 : b->entries_cap * 2;
        b->entries = xrealloc(b->entries, b->entries_cap * sizeof *b->entries);
    }
    b->entries[b->count++] = (struct done_entry){.cb = cb, .user = user};
    size_t cost = r->key_len + r->data_len + extras_bytes(x) + RECORD_COST;
    b->cost += cost;
    p->buffered += cost;
    queue_mark_dirty(q);
    return 0;
}

uint32_t producer_record_max(const struct sluice_producer *p)
{
    /* Until its map arrives, the stream may allow more than the cluster's default. */
    uint32_t max = p->options.record_max != 0 || !p->stream->has_map ? p->options.record_max
                   : p->stream->record_max != 0 ? p->stream->record_max
                                                : p->client->owner->record_max;
    return max != 0 && max < BATCH_RECORD_BYTES_MAX ? max : BATCH_RECORD_BYTES_MAX;
}

int producer_put(struct sluice_producer *p, const struct sluice_record *r,
                 const struct batch_extras *x, const struct hash128 *own, sluice_put_cb cb,
                 void *user, uint64_t created_ns)
{
    if (p->error != 0) {
        return p->error;
    }
    if (r->key_len == 0 || r->key_len > BATCH_KEY_MAX) {
        snprintf(p->error_text, sizeof p->error_text, "a partition key must have 1 to %d bytes",
                 BATCH_KEY_MAX);
        return SLUICE_E_INVALID;
    }
    size_t bytes = r->key_len + r->data_len;
    if (x != NULL) {
        int code = producer_check_extras(p, r, x);
        if (code != 0) {
            return code;
        }
        bytes += extras_bytes(x);
    }
    if (bytes > producer_record_max(p) || r->data_len > BATCH_RECORD_BYTES_MAX) {
        snprintf(p->error_text, sizeof p->error_text,
                 "the record has %zu bytes including its key%s, but stream '%.249s' accepts at "
                 "most %u (its record-max)",
                 bytes, extras_bytes(x) > 0 ? " and headers" : "", p->stream->name,
                 producer_record_max(p));
        return SLUICE_E_TOO_LARGE;
    }
    if (!p->open || (p->buffered + bytes > p->options.buffered_bytes_max && p->buffered > 0)) {
        p->blocked = true;
        return SLUICE_E_BUSY;
    }
    struct hash128 hash;
    struct sluice_record in_turn;
    if (producer_spreads(p)) {
        int code = producer_turn(p, r, x, &hash);
        if (code != 0) {
            return code;
        }
        in_turn = *r;
        in_turn.hash = &hash;
        r = &in_turn;
    } else if (p->stream->n_partitions > 0 || p->map_wanted != 0) {
        in_turn = *r;
        r = &in_turn;
        int code = partitions_route(p, &in_turn, x, &hash);
        if (code != 0) {
            return code;
        }
    } else if (r->hash != NULL || own != NULL) {
        hash = r->hash != NULL ? *r->hash : *own;
    } else {
        hash_key_of(r->key, r->key_len, &hash);
    }
    int code = producer_add(p, producer_route(p, &hash), r, x, &hash, cb, user, created_ns);
    if (code == 0) {
        p->stats.records++;
        p->stats.bytes += r->data_len;
    }
    return code;
}

int sluice_producer_put(struct sluice_producer *p, const struct sluice_record *r, sluice_put_cb cb, void *user)
{
    return producer_put(p, r, NULL, NULL, cb, user, env_now_ns(p->client->env));
}

/* ---- the end of the turn --------------------------------------------------------------------------------------------------- */

static void producer_task(struct env_task *t)
{
    struct sluice_producer *p = container_of(t, struct sluice_producer, task);
    if (p->closing) {
        free_task(t);
        return;
    }
    while (!STAILQ_EMPTY(&p->flushes) && STAILQ_FIRST(&p->flushes)->batches == 0) {
        struct flush_wait *f = STAILQ_FIRST(&p->flushes);
        STAILQ_REMOVE_HEAD(&p->flushes, next);
        void (*cb)(void *user) = f->cb;
        void *user = f->user;
        free(f);
        cb(user);
        if (p->closing) {
            return; /* the task was deferred again and frees */
        }
    }
    bool room = p->error != 0 || (p->open && p->buffered <= p->options.buffered_bytes_max / 4 * 3);
    if (p->blocked && room) {
        p->blocked = false;
        if (p->options.writable != NULL) {
            p->options.writable(p, p->options.user);
            if (p->closing) {
                return;
            }
        }
    }
    while (!LIST_EMPTY(&p->dirty)) {
        struct queue *q = LIST_FIRST(&p->dirty);
        LIST_REMOVE(q, others_dirty);
        q->dirty = false;
        if (!stopped_queue_fail(q)) {
            queue_pump(q);
        }
        if (p->closing) {
            return;
        }
    }
    if (p->outstanding > 0 && !p->ticking) {
        p->ticking = true;
        env_timer_start_ms(&p->tick, TICK_MS);
    }
}

static void producer_tick(struct env_timer *t)
{
    struct sluice_producer *p = container_of(t, struct sluice_producer, tick);
    p->ticking = false;
    uint64_t now = env_now_ns(p->client->env);
    bool may_change = p->stream->on_demand && p->options.distribution == SLUICE_AS_STREAM;
    may_change = may_change || p->stream->is_topic;
    if (p->open && may_change && now - p->stream->map_ns >= (uint64_t)MAP_MS * 1000000u) {
        stream_refresh(p->stream);
    }
    for (uint32_t i = 0; i < p->n_queues && !p->closing && p->error == 0; i++) {
        queue_check(p->queues[i], now);
    }
    if (!p->closing && p->error == 0 && p->open && p->closed_queues > 0) {
        producer_reroute(p); /* a queue whose shard is closed, too, had something on its way when the map came: by now it may be answered */
    }
    if (!p->closing && p->outstanding > 0) {
        p->ticking = true;
        env_timer_start_ms(&p->tick, TICK_MS);
    }
}

void sluice_producer_flush(struct sluice_producer *p, void (*cb)(void *user), void *user)
{
    sluice_assert(!p->closing);
    p->flush_gen++;
    for (uint32_t i = 0; i < p->n_queues; i++) {
        if (p->queues[i]->open != NULL) {
            queue_seal(p->queues[i]); /* what comes later is another batch */
            queue_mark_dirty(p->queues[i]);
        }
    }
    struct flush_wait *f = xmalloc(sizeof *f);
    *f = (struct flush_wait){.gen = p->flush_gen, .batches = p->outstanding, .cb = cb, .user = user};
    STAILQ_INSERT_TAIL(&p->flushes, f, next);
    env_defer(p->client->env, &p->task, producer_task);
}

int sluice_producer_error(const struct sluice_producer *p, const char **message)
{
    bool has_lost_record = p->error == 0 && p->unreported != 0;
    if (message != NULL) {
        *message = has_lost_record ? p->unreported_text : p->error_text;
    }
    return has_lost_record ? p->unreported : p->error;
}

uint32_t sluice_producer_shards(const struct sluice_producer *p)
{
    return p->open ? p->n_queues : 0;
}

void sluice_producer_stats(const struct sluice_producer *p, struct sluice_producer_stats *out)
{
    *out = p->stats;
    out->buffered_bytes = p->buffered;
}

void sluice_put_sequence(const struct sluice_put_result *r, char text[SEQNO_TEXT_MAX])
{
    const struct seqno s = {.shard_created_s = r->shard_created_s, .shard = r->shard, .offset = r->offset, .time_s = r->time_ms / 1000};
    seqno_format(&s, text);
}
