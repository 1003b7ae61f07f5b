/* workload_consume.c: `sluice-workload consume`, one worker of workload W3, built on the consumer
 * library. It logs the records it received, when it held each shard, and which checkpoints were
 * saved. It can be killed at any moment, so records are written to the history file before their
 * checkpoint is requested. */
#include <stdlib.h>
#include <unistd.h>

#include "client/consumer/consumer.h"
#include "jepsen/workload.h"
#include "proto/base.h"

enum {
    APPLICATION = 3000, /* process number of the application in the history; workers follow it */
    LEASE_MS = 3000,    /* short, so that leases move often in a short run */
    IDLE_MS = 200,      /* idle time after which the last records are checkpointed too */
    SAVED_ONE_IN = 4,   /* one in this many calls of process_records saves a checkpoint */
    WORK_US = 3000,     /* maximum work time in process_records, so that pauses often hit it */
    BUFFER = 4 << 20    /* stdio buffer size, large enough that lines are written whole */
};

struct consume_worker {
    const char *stream;
    unsigned process, tenures;
    FILE *history;
};

/* One worker's ownership of a shard, from `initialize` to the last callback. */
struct tenure {
    struct consume_worker *worker;
    struct history_session session;
    uint64_t from, next, saved; /* offsets: first record, next record, last checkpoint */
    uint64_t held_from, held_to;
};

/* Locks the history file and writes the start of a line. The caller writes the rest and unlocks the
 * file. */
static FILE *begin_history_line(const struct tenure *t, const char *op)
{
    const struct consume_worker *w = t->worker;
    flockfile(w->history);
    fprintf(w->history,
            "{\"op\":\"%s\",\"p\":%u,\"app\":%d,\"stream\":\"%s\",\"shard\":%u,\"sess\":%u", op,
            w->process, APPLICATION, w->stream, t->session.shard, t->session.number);
    return w->history;
}

static void end_history_line(FILE *f)
{
    fflush(f);
    funlockfile(f);
}

/* Extends the tenure's hold interval to now if the lease is still held. No other worker can have
 * owned the shard in between. */
static void sample_lease(const struct sluice_consumer_shard *s, struct tenure *t)
{
    uint64_t now = history_file_clock();
    if (sluice_consumer_holds(s)) {
        t->held_from = t->held_from != 0 ? t->held_from : now;
        t->held_to = now;
    }
}

static void log_hold(const struct tenure *t)
{
    if (t->held_from != 0) {
        FILE *f = begin_history_line(t, "hold");
        fprintf(f, ",\"s\":%llu,\"e\":%llu,\"from\":%llu}\n", (unsigned long long)t->held_from,
                (unsigned long long)t->held_to, (unsigned long long)t->from);
        end_history_line(f);
    }
}

static int save_checkpoint(struct sluice_consumer_shard *s, struct tenure *t)
{
    uint64_t start = history_file_clock();
    int code = sluice_consumer_checkpoint(s, NULL);
    FILE *f = begin_history_line(t, "ckpt");
    fprintf(f, ",\"s\":%llu,\"e\":%llu,\"r\":\"%s\",\"to\":%llu}\n", (unsigned long long)start,
            (unsigned long long)history_file_clock(),
            code == 0                     ? "ok"
            : code == SLUICE_E_SUPERSEDED ? "fail"
                                          : "info",
            (unsigned long long)t->next);
    end_history_line(f);
    t->saved = code == 0 ? t->next : t->saved;
    return code;
}

/* ---- consumer callbacks ---- */

static int initialize(struct sluice_consumer_shard *s, const struct sluice_consumer_position *from)
{
    struct consume_worker *w = s->user;
    struct tenure *t = xcalloc(1, sizeof *t);
    t->worker = w;
    t->from = t->next = t->saved = from != NULL ? from->offset : 0;
    t->session =
        (struct history_session){.file = w->history,
                                 .stream = w->stream,
                                 .via = "workers",
                                 .process = w->process,
                                 .application = APPLICATION,
                                 .number = __atomic_add_fetch(&w->tenures, 1, __ATOMIC_RELAXED),
                                 .shard = s->shard};
    s->state = t;
    sample_lease(s, t);
    log_hold(t);
    return 0;
}

static int process(struct sluice_consumer_shard *s, const struct sluice_consumer_records *r)
{
    struct tenure *t = s->state;
    uint64_t now = history_file_clock();
    flockfile(t->worker->history);
    for (size_t i = 0; i < r->n; i++) {
        const struct sluice_consumer_record *v = &r->v[i];
        const struct seqno number = {s->created_s, s->shard, v->offset, v->time_ms / 1000};
        history_session_add(&t->session, now, now, &number,
                            value_of(v->key, v->key_len, v->data, v->data_len));
        t->next = v->offset + 1;
    }
    history_session_flush(&t->session);
    end_history_line(t->worker->history);
    sample_lease(s, t);
    usleep((useconds_t)(now % WORK_US));
    sample_lease(s, t);
    log_hold(t);
    if (t->next != t->saved && (r->n == 0 || now % SAVED_ONE_IN == 0)) {
        save_checkpoint(s, t);
    }
    return 0;
}

static int lease_lost(struct sluice_consumer_shard *s)
{
    struct tenure *t = s->state;
    history_records_free(&t->session.records);
    free(t);
    return 0;
}

static int shard_ended(struct sluice_consumer_shard *s)
{
    struct tenure *t = s->state;
    flockfile(t->worker->history);
    history_session_closed(&t->session, history_file_clock(), t->next);
    end_history_line(t->worker->history);
    int code = save_checkpoint(s, t);
    return code == 0 ? lease_lost(s) : code;
}

static int shutdown_requested(struct sluice_consumer_shard *s)
{
    sample_lease(s, s->state);
    log_hold(s->state);
    save_checkpoint(s, s->state);
    return 0;
}

int consume(const char *endpoints, const char *stream, unsigned worker, FILE *history)
{
    struct sluice_client_options client = {.endpoints = endpoints, .agent = "sluice-workload"};
    struct consume_worker w = {
        .stream = stream, .process = APPLICATION + worker, .history = history};
    sluice_client_environment(&client);
    setvbuf(history, NULL, _IOFBF, BUFFER);
    return sluice_consumer_run(
        &(struct sluice_consumer_options){.application = stream,
                                          .streams = stream,
                                          .initialize = initialize,
                                          .process_records = process,
                                          .lease_lost = lease_lost,
                                          .shard_ended = shard_ended,
                                          .shutdown_requested = shutdown_requested,
                                          .user = &w,
                                          .checkpoints = SLUICE_CONSUMER_MANUAL,
                                          .idle_ms = IDLE_MS,
                                          .gather_ms = 20,
                                          .lease_ms = LEASE_MS,
                                          .client = &client});
}
