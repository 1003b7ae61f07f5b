/* Startup and shutdown of one worker (consumer instance) of an application.
 *
 * It first checks that the streams exist. Heartbeats (consumer_sync.c) then bring leases. On
 * shutdown every lease is released, a final heartbeat announces that the worker leaves, and `ended`
 * is called. */
#include "client/consumer/consumer_impl.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include "proto/internal_stream.h"
#include "proto/util/backoff.h"
#include "proto/util/str.h"

enum {
    APPLICATION_MAX = 127, /* with '@' in front it must be a valid stream name */
    STREAMS_MAX = 100,
    WORKER_MAX = 100,
    LEASE_MS_MIN = 2000,
    LEASE_MS_MAX = 300000
};

void consumer_report_error(const struct sluice_consumer *c, const char *format, ...)
{
    if (c->options.trouble == NULL) {
        return;
    }
    char text[512];
    va_list args;
    va_start(args, format);
    vsnprintf(text, sizeof text, format, args);
    va_end(args);
    c->options.trouble(text, c->options.user);
}

void consumer_report_expired(struct sluice_consumer *c, const struct lease *l, uint64_t n)
{
    c->stats.expired += n;
    if (l == NULL) {
        consumer_report_error(c,
                              "%llu records expired before they were read, in shards that were "
                              "split or merged: increase the stream's retention",
                              (unsigned long long)n);
        if (c->host != NULL && c->host->on_expired != NULL) {
            c->host->on_expired(c->host, n);
        }
    } else if (c->host == NULL) { /* jobs log their own line */
        consumer_report_error(c,
                              "stream '%s', shard %u: %llu records expired before they were read: "
                              "increase the stream's retention",
                              l->shard.stream, l->shard.shard, (unsigned long long)n);
    }
}

uint64_t consumer_retry_ms(struct sluice_consumer *c, unsigned failures)
{
    uint64_t top = backoff_delay(CONSUMER_RETRY_MIN_MS, CONSUMER_RETRY_MAX_MS, failures);
    return top / 2 + env_random_below(c->env, top / 2 + 1);
}

/* ---- shutdown ---- */

static void consumer_free(struct sluice_consumer *c)
{
    str_free_list(c->streams, c->n_streams);
    free(c->application);
    free(c->registered);
    free(c->worker);
    free(c->sent);
    free(c->abandoned);
    free(c);
}

static void consumer_task(struct env_task *t)
{
    struct sluice_consumer *c = container_of(t, struct sluice_consumer, task);
    if (c->closing) {
        if (c->calls == 0) {
            consumer_free(c);
        }
        return;
    }
    if (!c->ended) {
        c->ended = true;
        if (c->options.ended != NULL) {
            c->options.ended(c, c->end_code, c->end_message, c->options.user);
        }
    }
}

bool consumer_request_done(struct sluice_consumer *c)
{
    c->calls--;
    if (c->closing) {
        env_defer(c->env, &c->task, consumer_task);
        return false;
    }
    return !c->ended;
}

void consumer_finish_if_idle(struct sluice_consumer *c)
{
    if (!c->ending || c->n_leases > 0 || c->closing) {
        return;
    }
    if (c->end_code != 0 || c->run == 0 || (c->leaving && !c->syncing)) {
        env_defer(c->env, &c->task, consumer_task);
    } else if (!c->leaving) {
        /* announce the departure, so that others need not wait for the lease timeout */
        consumer_sync_now(c);
    }
}

void consumer_fail(struct sluice_consumer *c, int code, const char *message)
{
    if (c->ended || c->end_code != 0) {
        return;
    }
    c->ending = true;
    c->end_code = code;
    snprintf(c->end_message, sizeof c->end_message, "%s",
             message[0] != '\0' ? message : sluice_error_text(code));
    struct lease *l;
    LIST_FOREACH(l, &c->leases, others)
    {
        consumer_lease_lose(l);
    }
    consumer_finish_if_idle(c);
}

void sluice_consumer_end(struct sluice_consumer *c)
{
    if (c->ending) {
        return;
    }
    c->ending = true;
    struct lease *l;
    LIST_FOREACH(l, &c->leases, others)
    {
        consumer_lease_schedule(l);
    }
    consumer_finish_if_idle(c);
}

void sluice_consumer_close(struct sluice_consumer *c)
{
    sluice_assert(!c->closing);
    c->closing = true;
    while (!LIST_EMPTY(&c->leases)) {
        consumer_lease_close(LIST_FIRST(&c->leases));
    }
    env_timer_close(&c->sync_timer);
    env_timer_close(&c->save_timer);
    stream_put(c->group);
    /* deferred, because the caller may be inside one of this consumer's callbacks */
    env_defer(c->env, &c->task, consumer_task);
}

/* ---- startup ---- */

static void describe_next(struct sluice_consumer *c);

/* Returns the next stream to look up, or NULL once all are known to exist. */
static const char *next_stream_to_describe(const struct sluice_consumer *c)
{
    if (c->above != NULL && c->above->allows_missing) {
        return NULL;
    }
    size_t i = c->streams_known, targets = c->above != NULL ? c->above->n_targets : 0;
    return i < c->n_streams             ? c->streams[i]
           : i < c->n_streams + targets ? c->above->targets[i - c->n_streams]
                                        : NULL;
}

/* Handles the reply to a stream lookup. A missing stream is reported before an application is
 * created for it. */
static void on_described(const struct sluice_result *r, void *user)
{
    struct sluice_consumer *c = user;
    if (!consumer_request_done(c) || c->ending) {
        return;
    }
    const char *stream = next_stream_to_describe(c);
    if (r->code == 0) {
        c->streams_known++;
    } else if (sluice_error_retry(r->code) == SLUICE_RETRY_NEVER) {
        char text[SLUICE_MESSAGE_MAX];
        snprintf(text, sizeof text, "stream '%s': %s", stream,
                 r->message[0] != '\0' && r->code != SLUICE_E_NOT_FOUND ? r->message
                 : r->code == SLUICE_E_NOT_FOUND
                     ? "there is no such stream; 'sluice stream list' lists the streams"
                     : sluice_error_text(r->code));
        consumer_fail(c, r->code, text);
        return;
    } else {
        consumer_report_error(c, "cannot look up stream '%s', will retry: %s", stream,
                              r->message[0] != '\0' ? r->message : sluice_error_text(r->code));
    }
    describe_next(c);
}

static void describe_next(struct sluice_consumer *c)
{
    const char *stream = next_stream_to_describe(c);
    if (stream == NULL) {
        consumer_sync_now(c);
        return;
    }
    int code = sluice_stream_describe(c->client, stream, on_described, c);
    c->calls += code == 0;
    if (code != 0) {
        consumer_fail(c, code, "");
    }
}

/* Copies a comma-separated list of stream names into c. Returns false for an empty name, a
 * duplicate, or too many. */
static bool parse_stream_list(struct sluice_consumer *c, const char *list)
{
    for (const char *p = list;; p++) {
        size_t n = strcspn(p, ",");
        bool duplicate = false;
        for (size_t i = 0; i < c->n_streams; i++) {
            duplicate =
                duplicate || (strlen(c->streams[i]) == n && memcmp(c->streams[i], p, n) == 0);
        }
        if (n == 0 || duplicate || c->n_streams == STREAMS_MAX) {
            return false;
        }
        c->streams = xrealloc(c->streams, (c->n_streams + 1) * sizeof *c->streams);
        char *name = xmalloc(n + 1);
        memcpy(name, p, n);
        name[n] = '\0';
        c->streams[c->n_streams++] = name;
        p += n;
        if (*p == '\0') {
            return true;
        }
    }
}

/* Returns a malloc'ed worker name with a random suffix. Every start gets a new name, so a restarted
 * worker never silently inherits a lease. */
static char *worker_name(struct env *env, const char *prefix)
{
    uint8_t random[6];
    env_random(env, random, sizeof random);
    prefix = prefix != NULL && prefix[0] != '\0' ? prefix : "worker";
    size_t n = strlen(prefix);
    n = n < WORKER_MAX ? n : WORKER_MAX;
    char *name = xmalloc(n + 1 + 2 * sizeof random + 1);
    memcpy(name, prefix, n);
    name[n] = '-';
    *hex_write(name + n + 1, random, sizeof random) = '\0';
    return name;
}

static bool application_name_is_valid(const char *name)
{
    return name != NULL && name[0] != '\0' && internal_stream_application(name) == NULL &&
           strlen(name) <= APPLICATION_MAX;
}

static bool options_are_valid(const struct sluice_consumer_options *o)
{
    return application_name_is_valid(o->application) && o->streams != NULL &&
           o->process_records != NULL &&
           (o->start.kind == SLUICE_TRIM_HORIZON || o->start.kind == SLUICE_LATEST ||
            o->start.kind == SLUICE_AT_TIME) &&
           (unsigned)o->checkpoints <= SLUICE_CONSUMER_MANUAL &&
           (o->lease_ms == 0 || (o->lease_ms >= LEASE_MS_MIN && o->lease_ms <= LEASE_MS_MAX)) &&
           o->leases_max <= CONSUMER_LEASES_MAX;
}

const char *consumer_options_error(const struct sluice_consumer_options *o)
{
    if (!application_name_is_valid(o->application)) {
        return "an application name must have 1 to 127 characters from a-z A-Z 0-9 _ . -";
    }
    struct sluice_consumer *c = xcalloc(1, sizeof *c);
    bool streams = o->streams != NULL && parse_stream_list(c, o->streams);
    consumer_free(c);
    return streams ? "the endpoints are not of the form host:port,host:port,..., or another option "
                     "is invalid: see consumer.h"
                   : "expected a comma-separated list of 1 to 100 distinct streams";
}

int consumer_open(struct sluice_client *client, const struct sluice_consumer_options *o,
                  const struct consumer_hooks *above, struct sluice_consumer **out)
{
    if (!options_are_valid(o) || client->closing) {
        return SLUICE_E_INVALID;
    }
    struct sluice_consumer *c = xcalloc(1, sizeof *c);
    c->client = client;
    c->env = client->env;
    if (!parse_stream_list(c, o->streams)) {
        consumer_free(c);
        return SLUICE_E_INVALID;
    }
    c->options = *o;
    c->options.streams = NULL;
    c->options.worker = NULL;
    c->options.checkpoint_ms = o->checkpoint_ms != 0 ? o->checkpoint_ms : 1000;
    c->options.prefetch_bytes = o->prefetch_bytes != 0 ? o->prefetch_bytes : 64 << 20;
    c->options.records_max = o->records_max != 0 ? o->records_max : 10000;
    c->options.leases_max = o->leases_max != 0 ? o->leases_max : CONSUMER_LEASES_MAX;
    c->options.patience_ms = o->patience_ms != 0 ? o->patience_ms : 60000;
    c->run_step = consumer_lease_call;
    c->above = above;
    c->application = xstrdup(internal_stream_name(INTERNAL_APPLICATION, o->application).text);
    c->options.application = internal_stream_application(c->application);
    c->registered = xstrdup(o->application);
    c->worker = worker_name(c->env, o->worker);
    c->group = stream_get(client, c->application);
    c->opened_ns = env_boot_ns(c->env);
    consumer_rewind_open(c);
    consumer_sync_open(c);
    consumer_checkpoint_open(c);
    describe_next(c);
    *out = c;
    return 0;
}

int sluice_consumer_open(struct sluice_client *client, const struct sluice_consumer_options *o,
                         struct sluice_consumer **out)
{
    return consumer_open(client, o, NULL, out);
}

void sluice_consumer_stats(const struct sluice_consumer *c, struct sluice_consumer_stats *out)
{
    *out = c->stats;
    out->leases = c->n_leases;
    out->buffered_bytes = 0;
    const struct lease *l;
    LIST_FOREACH(l, &c->leases, others)
    {
        out->buffered_bytes += l->source.bytes + l->unpacked.bytes;
    }
}

void sluice_consumer_sequence(const struct sluice_consumer_shard *s,
                              const struct sluice_consumer_record *r, char text[SEQNO_TEXT_MAX])
{
    const struct seqno q = {.shard_created_s = s->created_s,
                            .shard = s->shard,
                            .offset = r->offset,
                            .time_s = r->time_ms / 1000};
    seqno_format(&q, text);
}
