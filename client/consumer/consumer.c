/* A worker of an application, from its options to its end.
 *
 *   are the streams there? -> heartbeats (consumer_sync.c) bring leases -> ... -> end: every shard is
 *   given back -> the last heartbeat says that the worker leaves -> ended */
#include "client/consumer/consumer_impl.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include "proto/util/backoff.h"

enum {
    APPLICATION_MAX = 127, /* with '@' it is the name of a stream */
    STREAMS_MAX = 100,
    WORKER_MAX = 100,
    LEASE_MS_MIN = 2000,
    LEASE_MS_MAX = 300000
};

void consumer_trouble(const struct sluice_consumer *c, const char *format, ...)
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

uint64_t consumer_again_ms(struct sluice_consumer *c, unsigned failures)
{
    uint64_t top = backoff_delay(CONSUMER_AGAIN_MIN_MS, CONSUMER_AGAIN_MAX_MS, failures);
    return top / 2 + env_random_below(c->env, top / 2 + 1);
}

/* ---- the end ---------------------------------------------------------------------------------- */

static void consumer_free(struct sluice_consumer *c)
{
    for (size_t i = 0; i < c->n_streams; i++) {
        free(c->streams[i]);
    }
    free(c->streams);
    free(c->application);
    free(c->registered);
    free(c->worker);
    free(c->sent);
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

bool consumer_called(struct sluice_consumer *c)
{
    c->calls--;
    if (c->closing) {
        env_defer(c->env, &c->task, consumer_task);
        return false;
    }
    return !c->ended;
}

void consumer_left(struct sluice_consumer *c)
{
    if (!c->ending || c->n_leases > 0 || c->closing) {
        return;
    }
    if (c->end_code != 0 || c->run == 0 || (c->leaving && !c->syncing)) {
        env_defer(c->env, &c->task, consumer_task);
    } else if (!c->leaving) {
        consumer_sync_now(c); /* others need not find out by themselves */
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
    consumer_left(c);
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
        consumer_lease_soon(l);
    }
    consumer_left(c);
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
    env_defer(c->env, &c->task, consumer_task); /* the caller may be inside a callback of it */
}

/* ---- the beginning ---------------------------------------------------------------------------- */

static void describe_next(struct sluice_consumer *c);

/* The next stream that is looked up; NULL: all are known. */
static const char *stream_to_know(const struct sluice_consumer *c)
{
    size_t i = c->streams_known, targets = c->above != NULL ? c->above->n_targets : 0;
    return i < c->n_streams             ? c->streams[i]
           : i < c->n_streams + targets ? c->above->targets[i - c->n_streams]
                                        : NULL;
}

/* A name that does not exist is told before an application is made for it. */
static void described(const struct sluice_result *r, void *user)
{
    struct sluice_consumer *c = user;
    if (!consumer_called(c) || c->ending) {
        return;
    }
    const char *stream = stream_to_know(c);
    if (r->code == 0) {
        c->streams_known++;
    } else if (sluice_error_retry(r->code) == SLUICE_RETRY_NEVER) {
        char text[SLUICE_MESSAGE_MAX];
        snprintf(text, sizeof text, "stream '%s': %s", stream,
                 r->message[0] != '\0' && r->code != SLUICE_E_NOT_FOUND ? r->message
                 : r->code == SLUICE_E_NOT_FOUND
                     ? "there is no such stream; 'sluice stream list' tells which there are"
                     : sluice_error_text(r->code));
        consumer_fail(c, r->code, text);
        return;
    } else {
        consumer_trouble(c, "stream '%s' cannot be looked up and is tried again: %s", stream,
                         r->message[0] != '\0' ? r->message : sluice_error_text(r->code));
    }
    describe_next(c);
}

static void describe_next(struct sluice_consumer *c)
{
    const char *stream = stream_to_know(c);
    if (stream == NULL) {
        consumer_sync_now(c);
        return;
    }
    int code = sluice_stream_describe(c->client, stream, described, c);
    c->calls += code == 0;
    if (code != 0) {
        consumer_fail(c, code, "");
    }
}

/* Copies what stands between the commas. False: an empty name, one twice, or too many. */
static bool streams_take(struct sluice_consumer *c, const char *list)
{
    for (const char *p = list;; p++) {
        size_t n = strcspn(p, ",");
        bool again = false;
        for (size_t i = 0; i < c->n_streams; i++) {
            again = again || (strlen(c->streams[i]) == n && memcmp(c->streams[i], p, n) == 0);
        }
        if (n == 0 || again || c->n_streams == STREAMS_MAX) {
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

/* Each start of a worker has a name of its own: a lease never passes from one to the next unseen. */
static char *worker_name(struct env *env, const char *called)
{
    uint8_t random[6];
    env_random(env, random, sizeof random);
    called = called != NULL && called[0] != '\0' ? called : "worker";
    size_t n = strlen(called);
    n = n < WORKER_MAX ? n : WORKER_MAX;
    char *name = xmalloc(n + 1 + 2 * sizeof random + 1);
    memcpy(name, called, n);
    name[n] = '-';
    *hex_write(name + n + 1, random, sizeof random) = '\0';
    return name;
}

static bool application_fits(const char *name)
{
    return name != NULL && name[0] != '\0' && name[0] != '@' && strlen(name) <= APPLICATION_MAX;
}

static bool options_fit(const struct sluice_consumer_options *o)
{
    return application_fits(o->application) && o->streams != NULL && o->process_records != NULL &&
           (o->start.kind == SLUICE_TRIM_HORIZON || o->start.kind == SLUICE_LATEST ||
            o->start.kind == SLUICE_AT_TIME) &&
           (unsigned)o->checkpoints <= SLUICE_CONSUMER_MANUAL &&
           (o->lease_ms == 0 || (o->lease_ms >= LEASE_MS_MIN && o->lease_ms <= LEASE_MS_MAX)) &&
           o->leases_max <= CONSUMER_LEASES_MAX;
}

const char *consumer_options_fault(const struct sluice_consumer_options *o)
{
    if (!application_fits(o->application)) {
        return "an application's name has 1 to 127 characters of a-z A-Z 0-9 _ . -";
    }
    struct sluice_consumer *c = xcalloc(1, sizeof *c);
    bool streams = o->streams != NULL && streams_take(c, o->streams);
    consumer_free(c);
    return streams ? "the nodes' addresses are not host:port,host:port,..., or another option is "
                     "invalid: see consumer.h"
                   : "1 to 100 streams are needed, each once, with a comma between two names";
}

int consumer_open(struct sluice_client *client, const struct sluice_consumer_options *o,
                  const struct consumer_above *above, struct sluice_consumer **out)
{
    if (!options_fit(o) || client->closing) {
        return SLUICE_E_INVALID;
    }
    struct sluice_consumer *c = xcalloc(1, sizeof *c);
    c->client = client;
    c->env = client->env;
    if (!streams_take(c, o->streams)) {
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
    size_t n = strlen(o->application);
    c->application = xmalloc(n + 2);
    c->application[0] = '@';
    memcpy(c->application + 1, o->application, n + 1);
    c->options.application = c->application + 1;
    c->registered = xstrdup(o->application);
    c->worker = worker_name(c->env, o->worker);
    c->group = stream_get(client, c->application);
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
