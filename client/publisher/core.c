/* Streams of a publisher: records go to a producer each, or wait until it knows the stream's shards.
 *
 * A producer that has failed is closed, and a new one begins with the next record: the stream may have
 * been made meanwhile. What a stream that does not exist is sent within the next second fails at once,
 * so that nobody is asked again for each record. */
#include "client/publisher/core_impl.h"

#include <stdio.h>
#include <stdlib.h>

#include "proto/util/err.h"

enum { TICK_MS = 100, FAILED_MS = 1000 };

struct core_flush {
    LIST_ENTRY(core_flush) others;
    unsigned left; /* streams */
    void (*cb)(void *user);
    void *user;
};

static void core_task(struct env_task *t);

static void core_soon(struct core *c)
{
    if (!c->closing) {
        env_defer(c->client->env, &c->task, core_task);
    }
}

static struct sluice_publisher_stream *stream_of(struct producer_hooks *h)
{
    return container_of(h, struct sluice_publisher_stream, hooks);
}

/* ---- outcomes ----------------------------------------------------------------------------- */

static void ended(struct producer_hooks *h, const struct out_batch *b, int code,
                  enum sluice_outcome outcome)
{
    struct core *c = stream_of(h)->core;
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
    counts_took(n, b->count, env_now_ns(c->client->env) - b->created_ns);
    core_soon(c);
}

void core_refuse(struct core *c, int code, const char *message, sluice_put_cb cb, void *user)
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

/* The oldest record that waits is given up. */
static void refuse_first(struct sluice_publisher_stream *s, int code, const char *message)
{
    const struct backlog_record *r = backlog_first(&s->waiting);
    sluice_assert(r != NULL);
    sluice_put_cb cb = r->cb;
    void *user = r->user;
    backlog_drop(&s->waiting, &s->core->blocks);
    core_refuse(s->core, code, message, cb, user);
}

/* ---- a stream's producer ------------------------------------------------------------------ */

static void flush_ended(void *user)
{
    struct core_flushing *f = user;
    struct core *c = f->stream->core;
    if (--f->all->left == 0) {
        LIST_INSERT_HEAD(&c->flushed, f->all, others);
        core_soon(c);
    }
    LIST_REMOVE(f, others);
    free(f);
}

/* Ends the producer. All that it had has an outcome then. */
static void producer_end(struct sluice_publisher_stream *s, int code, const char *message)
{
    struct sluice_producer *p = s->producer;
    struct core_flushing *f, *next;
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

static void hand_over(struct sluice_publisher_stream *s);

static void producer_failed(struct sluice_publisher_stream *s)
{
    struct core *c = s->core;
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
    hand_over(s);
}

static void writable(struct sluice_producer *p, void *user)
{
    (void)user;
    struct sluice_publisher_stream *s = stream_of(p->hooks);
    if (sluice_producer_error(p, NULL) != 0) {
        producer_failed(s);
    } else {
        hand_over(s);
    }
    core_soon(s->core);
}

/* False: nothing can be put to this stream, by what was found a moment ago. */
static bool producer_begin(struct sluice_publisher_stream *s)
{
    struct core *c = s->core;
    uint64_t now = env_now_ns(c->client->env);
    if (s->failed_ns != 0 && now - s->failed_ns < FAILED_MS * 1000000ull) {
        return false;
    }
    const struct sluice_producer_options o = {.buffered_bytes_max =
                                                  SIZE_MAX / 2, /* the bound is the publisher's */
                                              .delivery_timeout_ms = c->options.lifetime_ms,
                                              .rate_percent = c->options.rate_percent,
                                              .writable = writable,
                                              .user = c->options.user};
    s->failed_ns = 0;
    struct sluice_producer *p = NULL;
    int code = sluice_producer_open(c->client, s->name, &o, &p);
    sluice_assert(code == 0 && p != NULL); /* the name is not empty */
    s->hooks = (struct producer_hooks){.ended = ended, .recut = pack_recut, .closed = pack_closed};
    p->hooks = &s->hooks;
    s->producer = p;
    return true;
}

/* Why a record was refused with this code; "" if the code says it all. */
static const char *why(const struct sluice_publisher_stream *s, int code)
{
    const char *message = "";
    if (s->producer == NULL) {
        return s->failed_text;
    }
    if (code == SLUICE_E_TOO_LARGE || code == SLUICE_E_INVALID) {
        sluice_producer_error(s->producer, &message);
    }
    return message;
}

/* 0; SLUICE_E_BUSY: the record has to wait; another code: it is refused. */
static int give(struct sluice_publisher_stream *s, const struct batch_record *r,
                const struct hash128 *own, sluice_put_cb cb, void *user, uint64_t created_ns)
{
    if (s->producer == NULL && !producer_begin(s)) {
        return s->failed_code;
    }
    int code = pack_put(s, r, own, cb, user, created_ns);
    if (code == 0 || code == SLUICE_E_BUSY || sluice_producer_error(s->producer, NULL) == 0) {
        return code;
    }
    /* It has failed: what it had is told after this, and this record with it or by another one. */
    core_soon(s->core);
    return SLUICE_E_BUSY;
}

/* Gives what waits to the producer, as far as it takes it. */
static void hand_over(struct sluice_publisher_stream *s)
{
    struct core *c = s->core;
    for (struct backlog_record *r; (r = backlog_first(&s->waiting)) != NULL;) {
        const struct batch_record view = backlog_view(r);
        int code = give(s, &view, NULL, r->cb, r->user, r->created_ns);
        if (code == SLUICE_E_BUSY) {
            return;
        }
        if (code != 0) {
            refuse_first(s, code, why(s, code));
        } else {
            backlog_drop(&s->waiting, &c->blocks);
        }
    }
    struct core_flushing *f, *next;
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
              const struct hash128 *own, sluice_put_cb cb, void *user, uint64_t created_ns)
{
    struct core *c = s->core;
    if (c->closing) {
        core_refuse(c, SLUICE_E_SHUTTING_DOWN, "the publisher was closed", cb, user);
        return;
    }
    if (!s->known) {
        s->known = true;
        LIST_INSERT_HEAD(&c->streams, s, others);
    }
    int code = s->waiting.first != NULL ? SLUICE_E_BUSY : give(s, r, own, cb, user, created_ns);
    if (code == SLUICE_E_BUSY) {
        const struct backlog_record head = {.stream = s,
                                            .cb = cb,
                                            .user = user,
                                            .created_ns = created_ns,
                                            .data_len = r->data_len,
                                            .key_len = (uint16_t)r->key_len,
                                            .has_hash = r->has_hash,
                                            .hash = r->hash};
        code = backlog_add(&s->waiting, &head, r->key, r->data, &c->blocks) ? 0 : SLUICE_E_MEMORY;
    }
    if (code != 0) {
        core_refuse(c, code, why(s, code), cb, user);
    }
    core_soon(c);
}

/* ---- the end of a turn, and what is due ---------------------------------------------------- */

static void tell_flushed(struct core *c)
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
    struct core *c = container_of(t, struct core, task);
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
    tell_flushed(c);
    if (c->options.holds != NULL) {
        c->options.holds(c->options.arg, holds + c->packed_bytes);
    }
    if (due && !c->ticking) {
        c->ticking = true;
        env_timer_start_ms(&c->tick, TICK_MS);
    }
}

/* Records whose stream did not become known in time. */
static void give_up_old(struct sluice_publisher_stream *s, uint64_t now)
{
    struct core *c = s->core;
    char why[ERR_MAX] = "";
    for (const struct backlog_record *r;
         (r = backlog_first(&s->waiting)) != NULL &&
         (now - r->created_ns) / 1000000u >= c->options.lifetime_ms;) {
        if (why[0] == '\0') {
            size_t n = (size_t)snprintf(why, sizeof why, "not delivered in time. ");
            nodes_out_of_reach(c->client, why + n, sizeof why - n);
        }
        refuse_first(s, SLUICE_E_NO_CONNECTION, why);
    }
}

static void core_tick(struct env_timer *t)
{
    struct core *c = container_of(t, struct core, tick);
    struct sluice_publisher_stream *s;
    uint64_t now = env_now_ns(c->client->env);
    c->ticking = false;
    LIST_FOREACH(s, &c->streams, others)
    {
        give_up_old(s, now);
        if (s->waiting.first == NULL) {
            hand_over(s); /* flushes that waited for those records */
        }
        pack_send(s, true);
    }
    core_soon(c);
}

/* ---- opening, flushing, closing ------------------------------------------------------------ */

struct core *core_open(struct sluice_client *client, const struct core_options *o,
                       struct core_counts *counts)
{
    struct core *c = xcalloc(1, sizeof *c);
    c->client = client;
    c->options = *o;
    c->counts = counts;
    env_timer_init(client->env, &c->tick, core_tick);
    return c;
}

struct sluice_publisher_stream *core_stream_new(struct core *c, const char *name)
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

struct backlog_spare *core_blocks(struct core *c)
{
    return &c->blocks;
}

void core_flush(struct core *c, void (*cb)(void *user), void *user)
{
    struct core_flush *all = xcalloc(1, sizeof *all);
    struct sluice_publisher_stream *s;
    *all = (struct core_flush){.cb = cb, .user = user, .left = 1};
    LIST_FOREACH(s, &c->streams, others)
    {
        if (s->producer == NULL && s->waiting.first == NULL) {
            continue;
        }
        struct core_flushing *f = xcalloc(1, sizeof *f);
        *f = (struct core_flushing){.all = all, .stream = s};
        LIST_INSERT_HEAD(&s->flushes, f, others);
        all->left++;
        hand_over(s);
    }
    if (--all->left == 0) {
        LIST_INSERT_HEAD(&c->flushed, all, others);
    }
    if (c->closing) { /* no task follows any more */
        tell_flushed(c);
    }
    core_soon(c);
}

void core_close(struct core *c)
{
    static const char why[] = "the publisher was closed";
    struct sluice_publisher_stream *s;
    struct core_flushing *f, *next;
    c->closing = true;
    LIST_FOREACH(s, &c->streams, others)
    {
        if (s->producer != NULL) {
            producer_end(s, SLUICE_E_SHUTTING_DOWN, why);
        }
        while (s->waiting.first != NULL) {
            refuse_first(s, SLUICE_E_SHUTTING_DOWN, why);
        }
        LIST_FOREACH_SAFE(f, &s->flushes, others, next)
        {
            flush_ended(f);
        }
    }
    tell_flushed(c);
    env_timer_close(&c->tick);
}

void core_free(struct core *c)
{
    pack_free_spare(c);
    aggregate_reader_deinit(&c->reader);
    backlog_spare_free(&c->blocks);
    free(c->scratch);
    free(c);
}
