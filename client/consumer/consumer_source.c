/* Read-ahead of a shard's records, either by consecutive fetches or by pushes to a registered
 * consumer.
 *
 * Each shard may buffer its share of prefetch_bytes. If retention deleted records before they were
 * read, reading continues at the oldest retained record and the number skipped is reported. */
#include "client/consumer/consumer_impl.h"

#include <stdio.h>
#include <stdlib.h>

#include "client/lib/unpack.h"

enum {
    BUFFER_BYTES_MIN = 64 << 10,
    BUFFER_BYTES_MAX = 8 << 20,
    FETCH_BYTES_MAX = 1 << 20,
    WAIT_MS = 5000,
    /* retry delay while the shard is subscribed elsewhere; a takeover is allowed every 5 s */
    RESUBSCRIBE_MS = 300
};

size_t consumer_source_capacity(const struct lease *l)
{
    const struct sluice_consumer *c = l->consumer;
    uint64_t part = c->options.prefetch_bytes / (c->n_leases > 0 ? c->n_leases : 1);
    return part < BUFFER_BYTES_MIN   ? BUFFER_BYTES_MIN
           : part > BUFFER_BYTES_MAX ? BUFFER_BYTES_MAX
                                     : (size_t)part;
}

static void source_timer(struct env_timer *t)
{
    struct lease *l = container_of(t, struct lease, source.timer);
    l->source.waiting = false;
    consumer_source_prefetch(l);
}

static void pause_ms(struct lease *l, uint64_t ms)
{
    l->source.waiting = true;
    env_timer_start_ms(&l->source.timer, ms);
}

enum { REPORT_AFTER_FAILURES = 3 };

static void report_read_error(struct lease *l, const char *message)
{
    struct consumer_host *host = l->consumer->host;
    if (l->source.failures > 0 && host != NULL && host->on_read_error != NULL) {
        host->on_read_error(host, &l->shard, message);
    }
}

static void report_and_retry(struct lease *l, int code, const char *message)
{
    uint64_t ms = consumer_retry_ms(l->consumer, ++l->source.failures);
    message = message[0] != '\0' ? message : sluice_error_text(code);
    consumer_report_error(l->consumer, "cannot read stream '%s', shard %u: %s; retrying in %.1f s",
                          l->shard.stream, l->shard.shard, message, (double)ms / 1000);
    if (code == SLUICE_E_KEY_DISABLED || code == SLUICE_E_KEY_STATE ||
        code == SLUICE_E_KEY_NOT_FOUND ||
        (l->source.failures >= REPORT_AFTER_FAILURES && code != SLUICE_E_THROTTLED)) {
        report_read_error(l, message);
    }
    pause_ms(l, ms);
}

/* Queues received batches as a chunk, taking ownership of `data`, and advances the read offset. */
static void add_chunk(struct lease *l, uint8_t *data, size_t len, uint64_t from,
                      uint64_t next_offset, uint64_t millis_behind)
{
    struct consumer_source *s = &l->source;
    s->expired += from - s->offset;
    if (len > 0) {
        struct consumer_chunk *k = xmalloc(sizeof *k);
        *k = (struct consumer_chunk){.data = data,
                                     .len = len,
                                     .offset = from,
                                     .millis_behind = millis_behind,
                                     .expired = s->expired,
                                     .previous_ms = s->previous_ms};
        STAILQ_INSERT_TAIL(&s->chunks, k, next);
        s->bytes += len;
        s->expired = 0;
    }
    s->offset = next_offset;
    report_read_error(l, NULL);
    s->failures = 0;
}

/* ---- fetched ---- */

static void on_fetched(struct sluice_fetched *f, void *user)
{
    struct lease *l = user;
    struct consumer_source *s = &l->source;
    s->fetch = NULL;
    if (f->code == SLUICE_E_REWOUND) {
        consumer_rewind_shard(l);
        return;
    }
    if (f->code != 0) {
        report_and_retry(l, f->code, f->message);
        return;
    }
    s->created_s = f->shard_created_s;
    s->previous_ms = f->previous_ms;
    add_chunk(l, sluice_fetched_take(f), f->len, f->offset, f->next_offset, f->millis_behind);
    s->closed = f->closed;
    s->fetch_once = false;
    consumer_source_prefetch(l);
    consumer_lease_schedule(l);
}

static void start_fetch(struct lease *l)
{
    struct consumer_source *s = &l->source;
    size_t capacity = consumer_source_capacity(l);
    const struct sluice_fetch_options o = {
        .offset = s->offset,
        .previous_ms = s->previous_ms,
        .from_horizon = true,
        .extras = true,
        .accepts = UNPACK_ACCEPTS,
        .stream_id = l->stream_id,
        .max_bytes = (uint32_t)min_u64(capacity, FETCH_BYTES_MAX),
        .wait_ms = s->fetch_once ? 0 : WAIT_MS,
    };
    int code = sluice_fetch(l->consumer->client, l->shard.stream, l->shard.shard, &o, on_fetched, l,
                            &s->fetch);
    sluice_assert(code == 0);
}

/* ---- pushed ---- */

static void on_pushed(struct sluice_subscription *u, struct sluice_pushed *p, void *user)
{
    (void)u;
    struct lease *l = user;
    l->source.created_s = p->shard_created_s;
    l->source.previous_ms = p->previous_ms;
    p->taken = p->len > 0;
    add_chunk(l, (uint8_t *)(uintptr_t)p->data, p->len, p->offset, p->next_offset,
              p->millis_behind);
    if (p->len > 0) {
        consumer_lease_schedule(l);
    }
}

static void on_registered(const struct sluice_result *r, void *user)
{
    struct lease *l = user;
    l->asking = false;
    if (!consumer_request_done(l->consumer) || l->gone) {
        consumer_lease_schedule(l);
        return;
    }
    l->source.registering = false;
    if (r->code != 0 && r->code != SLUICE_E_EXISTS && r->code != SLUICE_E_IN_USE) {
        report_and_retry(l, r->code, r->message);
    } else {
        /* nodes may not know of the registration yet */
        pause_ms(l, min_u64(l->source.failures++, 50) * CONSUMER_RETRY_MIN_MS);
    }
}

/* Registers the consumer with the stream, after a subscription failed because it is unknown
 * there. */
static void register_consumer(struct lease *l)
{
    Sluice__ConsumerRegister m = SLUICE__CONSUMER_REGISTER__INIT;
    m.stream = (char *)(uintptr_t)l->shard.stream;
    m.name = l->consumer->registered;
    l->source.registering = l->asking = sluice_call(l->consumer->client, FRAME_CONSUMER_REGISTER,
                                                    &m.base, NULL, on_registered, l) == 0;
    l->consumer->calls += l->asking;
    sluice_assert(l->asking);
}

static void push_ended(struct sluice_subscription *u, const struct sluice_read_end *end, void *user)
{
    struct lease *l = user;
    struct consumer_source *s = &l->source;
    int code = end->code;
    char message[256];
    snprintf(message, sizeof message, "%s", end->message);
    s->closed = code == 0 && end->closed;
    s->subscription = NULL;
    sluice_subscription_close(u);
    if (s->closed) {
        consumer_lease_schedule(l);
    } else if (code == SLUICE_E_REWOUND) {
        consumer_rewind_shard(l);
    } else if (code == SLUICE_E_EXPIRED) {
        s->fetch_once = true;
        pause_ms(l, 0);
    } else if (code == SLUICE_E_IN_USE || code == SLUICE_E_SUPERSEDED) {
        pause_ms(l, RESUBSCRIBE_MS + env_random_below(l->consumer->env, RESUBSCRIBE_MS));
    } else if (code == SLUICE_E_NOT_FOUND) {
        register_consumer(l);
    } else {
        report_and_retry(l, code, message);
    }
}

static void subscribe(struct lease *l)
{
    struct consumer_source *s = &l->source;
    size_t capacity = consumer_source_capacity(l);
    const struct sluice_position at = {.kind = SLUICE_AT_OFFSET, .offset = s->offset};
    const struct sluice_subscription_options o = {
        .consumer = l->consumer->registered,
        .credit = s->bytes < capacity ? capacity - s->bytes : 1,
        .extras = true,
        .accepts = UNPACK_ACCEPTS,
        .pushed = on_pushed,
        .ended = push_ended,
        .user = l,
        .previous_ms = s->previous_ms,
        .end_if_rewound = true,
    };
    int code = sluice_subscription_open(l->consumer->client, l->shard.stream, l->shard.shard, &at,
                                        &o, &s->subscription);
    sluice_assert(code == 0);
}

/* ---- interface to the lease ---- */

void consumer_source_open(struct lease *l, uint64_t offset)
{
    struct consumer_source *s = &l->source;
    s->offset = offset;
    s->previous_ms = l->previous_ms;
    s->expired = 0;
    s->open = true;
    s->closed = s->waiting = s->fetch_once = false;
    env_timer_init(l->consumer->env, &s->timer, source_timer);
    consumer_source_prefetch(l);
}

void consumer_source_prefetch(struct lease *l)
{
    struct consumer_source *s = &l->source;
    if (!s->open || s->closed || s->waiting || s->registering || s->fetch != NULL ||
        s->subscription != NULL || s->bytes >= consumer_source_capacity(l)) {
        return;
    }
    if (l->consumer->options.push && !s->fetch_once) {
        subscribe(l);
    } else {
        start_fetch(l);
    }
}

struct consumer_chunk *consumer_source_take(struct lease *l)
{
    struct consumer_chunk *k = STAILQ_FIRST(&l->source.chunks);
    if (k != NULL) {
        STAILQ_REMOVE_HEAD(&l->source.chunks, next);
    }
    return k;
}

void consumer_source_free(struct lease *l, struct consumer_chunk *k)
{
    struct consumer_source *s = &l->source;
    s->bytes -= k->len;
    if (s->subscription != NULL) {
        sluice_subscription_credit(s->subscription, k->len);
    }
    free(k->data);
    free(k);
}

static void stop_reading(struct lease *l)
{
    struct consumer_source *s = &l->source;
    if (s->fetch != NULL) {
        sluice_fetch_cancel(s->fetch);
        s->fetch = NULL;
    }
    if (s->subscription != NULL) {
        sluice_subscription_close(s->subscription);
        s->subscription = NULL;
    }
    for (struct consumer_chunk *k; (k = consumer_source_take(l)) != NULL;) {
        consumer_source_free(l, k);
    }
}

void consumer_source_restart(struct lease *l, uint64_t offset, const char *err)
{
    stop_reading(l);
    l->source.offset = offset;
    l->source.expired = 0;
    l->source.previous_ms = l->previous_ms;
    l->source.closed = false;
    report_and_retry(l, SLUICE_E_CORRUPT, err);
}

void consumer_source_close(struct lease *l)
{
    if (l->source.open) {
        l->source.open = false;
        report_read_error(l, NULL);
        stop_reading(l);
        env_timer_close(&l->source.timer);
    }
}
