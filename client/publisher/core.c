/* A publisher's streams. Each has one producer; records wait in a backlog until it knows the
 * stream's shards.
 *
 * A failed producer is closed, and the next record opens a new one, because the stream may have
 * been created meanwhile. For one second after a permanent error, such as a missing stream, puts
 * fail immediately, so that the cluster is not queried for every record. */
#include "client/publisher/core_impl.h"

#include <stdio.h>
#include <stdlib.h>

#include "proto/util/err.h"

enum { TICK_MS = 100, FAILED_MS = 1000 };

struct core_flush {
    LIST_ENTRY(core_flush) others;
    unsigned left; /* streams that are not flushed yet */
    void (*cb)(void *user);
    void *user;
};

static void core_task(struct env_task *t);

static void core_schedule(struct publisher_core *c)
{
    if (!c->closing) {
        env_defer(c->client->env, &c->task, core_task);
    }
}

static struct sluice_publisher_stream *stream_of(struct producer_hooks *h)
{
    return container_of(h, struct sluice_publisher_stream, hooks);
}

/* ---- outcomes ---- */

static void on_batch_ended(struct producer_hooks *h, const struct out_batch *b, int code,
                           enum sluice_outcome outcome)
{
    struct publisher_core *c = stream_of(h)->core;
    struct core_counts *n = c->counts;
    if (b->count == 0) {
        return;
    }
    counts_add(code == 0                   ? &n->acked
               : outcome == SLUICE_UNKNOWN ? &n->unknown
                                           : &n->rejected[code % COUNTS_CODES],
               b->count);
    counts_add(&n->stored, code == 0 ? b->count : 0);
    counts_add(&n->batches, b->attempts > 0);
    counts_add(&n->resent, b->attempts > 1 ? b->attempts - 1 : 0);
    counts_add(&n->duplicates, b->duplicate);
    counts_add(&n->throttled, b->throttled);
    counts_add_latency(n, b->count, env_now_ns(c->client->env) - b->created_ns);
    core_schedule(c);
}

void core_refuse(struct publisher_core *c, int code, const char *message, sluice_put_cb cb,
                 void *user)
{
    counts_add(&c->counts->rejected[code % COUNTS_CODES], 1);
    if (cb != NULL) {
        const struct sluice_put_result r = {.code = code,
                                            .outcome = SLUICE_REJECTED,
                                            .message = message,
                                            .producer_user = c->options.user};
        cb(&r, user);
    }
}

/* Rejects the oldest record in the stream's backlog. */
static void refuse_first(struct sluice_publisher_stream *s, int code, const char *message)
{
    const struct backlog_record *r = backlog_first(&s->waiting);
    sluice_assert(r != NULL);
    sluice_put_cb cb = r->cb;
    void *user = r->user;
    backlog_drop(&s->waiting, &s->core->blocks);
    core_refuse(s->core, code, message, cb, user);
}

/* ---- a stream's producer ---- */

static void flush_ended(void *user)
{
    struct core_stream_flush *f = user;
    struct publisher_core *c = f->stream->core;
    if (--f->all->left == 0) {
        LIST_INSERT_HEAD(&c->flushed, f->all, others);
        core_schedule(c);
    }
    LIST_REMOVE(f, others);
    free(f);
}

/* Closes the stream's producer. Every record that it held has an outcome afterwards. */
static void producer_end(struct sluice_publisher_stream *s, int code, const char *message)
{
    struct sluice_producer *p = s->producer;
    struct core_stream_flush *f, *next;
    pack_refuse_all(s, code, message);
    s->producer = NULL;
    sluice_producer_close(p);
    LIST_FOREACH_SAFE(f, &s->flushes, others, next)
    {
        if (f->given) {
            flush_ended(f);
        }
    }
}

static void drain_backlog(struct sluice_publisher_stream *s);

static void producer_failed(struct sluice_publisher_stream *s)
{
    struct publisher_core *c = s->core;
    const char *message;
    s->failed_code = sluice_producer_error(s->producer, &message);
    snprintf(s->failed_text, sizeof s->failed_text, "%s", message);
    producer_end(s, s->failed_code, s->failed_text);
    if (sluice_error_retry(s->failed_code) == SLUICE_RETRY_NEVER) {
        s->failed_ns = env_now_ns(c->client->env);
        while (s->waiting.first != NULL) {
            refuse_first(s, s->failed_code, s->failed_text);
        }
    }
    drain_backlog(s);
}

static void on_writable(struct sluice_producer *p, void *user)
{
    (void)user;
    struct sluice_publisher_stream *s = stream_of(p->hooks);
    if (sluice_producer_error(p, NULL) != 0) {
        producer_failed(s);
    } else {
        drain_backlog(s);
    }
    core_schedule(s->core);
}

static uint64_t record_lifetime_ms(const struct publisher_core *c)
{
    enum { DEFAULT_MS = 120000 };
    return c->options.lifetime_ms != 0 ? c->options.lifetime_ms : DEFAULT_MS;
}

/* Opens a producer for the stream. Returns false if the last one failed permanently less than
 * FAILED_MS ago. */
static bool producer_begin(struct sluice_publisher_stream *s)
{
    struct publisher_core *c = s->core;
    uint64_t now = env_now_ns(c->client->env);
    if (s->failed_ns != 0 && now - s->failed_ns < FAILED_MS * 1000000ull) {
        return false;
    }
    /* the publisher enforces the buffer limit */
    const struct sluice_producer_options o = {.buffered_bytes_max = SIZE_MAX / 2,
                                              .delivery_timeout_ms = record_lifetime_ms(c),
                                              .rate_percent = c->options.rate_percent,
                                              .zstd = c->options.zstd,
                                              .writable = on_writable,
                                              .user = c->options.user};
    s->failed_ns = 0;
    struct sluice_producer *p = NULL;
    int code = sluice_producer_open(c->client, s->name, &o, &p);
    sluice_assert(code == 0 && p != NULL); /* the name is not empty */
    s->hooks = (struct producer_hooks){
        .ended = on_batch_ended, .recut = pack_recut, .closed = pack_closed};
    p->hooks = &s->hooks;
    p->total_timeout = c->options.lifetime_ms != 0;
    s->producer = p;
    return true;
}

/* Returns the message for a record rejected with this code, or "" if there are no details. */
static const char *rejection_message(const struct sluice_publisher_stream *s, int code)
{
    const char *message = "";
    if (s->producer == NULL) {
        return s->failed_text;
    }
    if (code == SLUICE_E_TOO_LARGE || code == SLUICE_E_INVALID || code == SLUICE_E_NOT_READY) {
        sluice_producer_error(s->producer, &message);
    }
    return message;
}

/* Passes a record to the stream's producer. Returns 0, SLUICE_E_BUSY if the record must wait, or
 * another code if it is rejected. */
static int try_put(struct sluice_publisher_stream *s, const struct batch_record *r,
                   const struct batch_extras *x, const struct hash128 *own, sluice_put_cb cb,
                   void *user, uint64_t created_ns)
{
    if (s->producer == NULL && !producer_begin(s)) {
        return s->failed_code;
    }
    int code = pack_put(s, r, x, own, cb, user, created_ns);
    if (code == 0 || code == SLUICE_E_BUSY || sluice_producer_error(s->producer, NULL) == 0) {
        return code;
    }
    /* The producer has failed. The task fails its records first; this record then fails too, or
     * goes to a new producer. */
    core_schedule(s->core);
    return SLUICE_E_BUSY;
}

/* Moves backlog records to the producer until it is busy, then starts the flushes that waited for
 * them. */
static void drain_backlog(struct sluice_publisher_stream *s)
{
    struct publisher_core *c = s->core;
    for (struct backlog_record *r; (r = backlog_first(&s->waiting)) != NULL;) {
        const struct batch_record view = backlog_view(r);
        int code = try_put(s, &view, backlog_extras(r), NULL, r->cb, r->user, r->created_ns);
        if (code == SLUICE_E_BUSY) {
            return;
        }
        if (code != 0) {
            refuse_first(s, code, rejection_message(s, code));
        } else {
            backlog_drop(&s->waiting, &c->blocks);
        }
    }
    struct core_stream_flush *f, *next;
    LIST_FOREACH_SAFE(f, &s->flushes, others, next)
    {
        if (f->given) {
            continue;
        }
        if (s->producer == NULL) {
            flush_ended(f);
            continue;
        }
        f->given = true;
        pack_send(s, true);
        sluice_producer_flush(s->producer, flush_ended, f);
    }
}

void core_put(struct sluice_publisher_stream *s, const struct batch_record *r,
              const struct batch_extras *x, const struct hash128 *own, sluice_put_cb cb, void *user,
              uint64_t created_ns)
{
    struct publisher_core *c = s->core;
    if (c->closing) {
        core_refuse(c, SLUICE_E_SHUTTING_DOWN, "the publisher was closed", cb, user);
        return;
    }
    if (!s->known) {
        s->known = true;
        LIST_INSERT_HEAD(&c->streams, s, others);
    }
    int code =
        s->waiting.first != NULL ? SLUICE_E_BUSY : try_put(s, r, x, own, cb, user, created_ns);
    if (code == SLUICE_E_BUSY) {
        const struct backlog_record head = {.stream = s,
                                            .cb = cb,
                                            .user = user,
                                            .created_ns = created_ns,
                                            .data_len = r->data_len,
                                            .key_len = (uint16_t)r->key_len,
                                            .has_hash = r->has_hash,
                                            .hash = r->hash};
        code =
            backlog_add(&s->waiting, &head, r->key, r->data, x, &c->blocks) ? 0 : SLUICE_E_MEMORY;
    }
    if (code != 0) {
        core_refuse(c, code, rejection_message(s, code), cb, user);
    }
    core_schedule(c);
}

/* ---- deferred work and timeouts ---- */

static void complete_flushes(struct publisher_core *c)
{
    while (!LIST_EMPTY(&c->flushed)) {
        struct core_flush *f = LIST_FIRST(&c->flushed);
        LIST_REMOVE(f, others);
        f->cb(f->user);
        free(f);
    }
}

static void core_task(struct env_task *t)
{
    struct publisher_core *c = container_of(t, struct publisher_core, task);
    struct sluice_publisher_stream *s;
    size_t holds = 0;
    bool due = false;
    if (c->closing) {
        return;
    }
    LIST_FOREACH(s, &c->streams, others)
    {
        if (s->producer != NULL && sluice_producer_error(s->producer, NULL) != 0) {
            producer_failed(s);
        }
        pack_send(s, false);
        holds += s->waiting.bytes + (s->producer != NULL ? s->producer->buffered : 0);
        due = due || s->waiting.first != NULL || !LIST_EMPTY(&s->packs);
    }
    if (c->options.holds != NULL) {
        c->options.holds(c->options.arg, holds + c->packed_bytes);
    }
    complete_flushes(c); /* after the report, so that a put that follows a flush finds space */
    if (due && !c->ticking) {
        c->ticking = true;
        env_timer_start_ms(&c->tick, TICK_MS);
    }
}

/* Rejects the backlog records whose lifetime ran out before the stream's shards were known. */
static void expire_waiting_records(struct sluice_publisher_stream *s, uint64_t now)
{
    struct publisher_core *c = s->core;
    char err[ERR_MAX] = "";
    for (const struct backlog_record *r;
         (r = backlog_first(&s->waiting)) != NULL &&
         (now - r->created_ns) / 1000000u >= record_lifetime_ms(c);) {
        if (err[0] == '\0') {
            size_t n = (size_t)snprintf(err, sizeof err, "delivery timed out. ");
            nodes_out_of_reach(c->client, err + n, sizeof err - n);
        }
        refuse_first(s, SLUICE_E_NO_CONNECTION, err);
    }
}

static void core_tick(struct env_timer *t)
{
    struct publisher_core *c = container_of(t, struct publisher_core, tick);
    struct sluice_publisher_stream *s;
    uint64_t now = env_now_ns(c->client->env);
    c->ticking = false;
    LIST_FOREACH(s, &c->streams, others)
    {
        expire_waiting_records(s, now);
        if (s->waiting.first == NULL) {
            drain_backlog(s); /* starts the flushes that waited for those records */
        }
        pack_send(s, true);
    }
    core_schedule(c);
}

/* ---- opening, flushing, closing ---- */

struct publisher_core *core_open(struct sluice_client *client,
                                 const struct publisher_core_options *o, struct core_counts *counts)
{
    struct publisher_core *c = xcalloc(1, sizeof *c);
    c->client = client;
    c->options = *o;
    c->counts = counts;
    env_timer_init(client->env, &c->tick, core_tick);
    return c;
}

struct sluice_publisher_stream *core_stream_new(struct publisher_core *c, const char *name)
{
    struct sluice_publisher_stream *s = xcalloc(1, sizeof *s);
    s->name = xstrdup(name);
    s->core = c;
    return s;
}

void core_stream_free(struct sluice_publisher_stream *s)
{
    free(s->name);
    free(s);
}

bool core_wants_hash(const struct sluice_publisher_stream *s)
{
    return s->producer != NULL && !producer_spreads(s->producer);
}

struct backlog_spare *core_blocks(struct publisher_core *c)
{
    return &c->blocks;
}

void core_flush(struct publisher_core *c, void (*cb)(void *user), void *user)
{
    struct core_flush *all = xcalloc(1, sizeof *all);
    struct sluice_publisher_stream *s;
    *all = (struct core_flush){.cb = cb, .user = user, .left = 1};
    LIST_FOREACH(s, &c->streams, others)
    {
        if (s->producer == NULL && s->waiting.first == NULL) {
            continue;
        }
        struct core_stream_flush *f = xcalloc(1, sizeof *f);
        *f = (struct core_stream_flush){.all = all, .stream = s};
        LIST_INSERT_HEAD(&s->flushes, f, others);
        all->left++;
        drain_backlog(s);
    }
    if (--all->left == 0) {
        LIST_INSERT_HEAD(&c->flushed, all, others);
    }
    if (c->closing) { /* no task will run any more */
        complete_flushes(c);
    }
    core_schedule(c);
}

void core_close(struct publisher_core *c)
{
    static const char message[] = "the publisher was closed";
    struct sluice_publisher_stream *s;
    struct core_stream_flush *f, *next;
    c->closing = true;
    LIST_FOREACH(s, &c->streams, others)
    {
        if (s->producer != NULL) {
            producer_end(s, SLUICE_E_SHUTTING_DOWN, message);
        }
        while (s->waiting.first != NULL) {
            refuse_first(s, SLUICE_E_SHUTTING_DOWN, message);
        }
        LIST_FOREACH_SAFE(f, &s->flushes, others, next)
        {
            flush_ended(f);
        }
    }
    complete_flushes(c);
    env_timer_close(&c->tick);
}

void core_free(struct publisher_core *c)
{
    pack_free_spare(c);
    aggregate_reader_deinit(&c->reader);
    backlog_spare_free(&c->blocks);
    free(c->scratch);
    free(c);
}
