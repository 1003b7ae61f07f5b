/* job_events.c: see job_events.h. */
#include "client/worker/job_events.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "client/worker/log_writer.h"
#include "client/worker/worker.h"
#include "proto/base.h"
#include "proto/utf8.h"
#include "proto/util/backoff.h"

enum {
    QUEUE_BYTES_MAX = 16 << 20,
    REFUSED_BYTES_MAX = 512 << 10, /* the limit while the group refuses events */
    WORKER_BYTES_MAX = 128 << 20,
    WRITE_BYTES = 2 << 20, /* of one write; this much is written without a pause */
    PAUSE_MS = 500,
    STALL_MS = 2000, /* a write that takes longer no longer holds up the function */
    RETRY_MAX_MS = 30000,
    STOP_MS = 5000,
    LOSS_REPORT_MS = 600000
};

struct log_queue {
    SLIST_ENTRY(log_queue) next;
    struct job_events *all;
    struct thread_task task;
    struct log_writer writer; /* belongs to the thread that set `busy` */
    struct log_event_list events;
    size_t bytes; /* including the events that are being written */
    bool busy;
    int code; /* of the last write */
    uint64_t began_ms, due_ms, retry_ms, reported_ms;
    uint64_t unreported, unmarked; /* lost events that the job's log, or the group, lacks */
    char loss_stream[LOG_NAME_MAX + 1];
};

struct job_events {
    struct job *job;
    pthread_mutex_t lock; /* protects all queues; static functions here require it */
    pthread_cond_t written;
    SLIST_HEAD(, log_queue) queues;
    bool started;
    atomic_uint_fast64_t deadline_ms;
};

static struct {
    atomic_uint_fast64_t stored, lost;
    struct atomic_pool bytes;
} totals = {.bytes.limit = WORKER_BYTES_MAX};

struct job_event_totals job_events_get_totals(void)
{
    return (struct job_event_totals){totals.stored, totals.lost, &totals.bytes};
}

/* ---- events ---- */

static size_t event_size(const char *stream, size_t len)
{
    return sizeof(struct queued_log_event) + len + strlen(stream) + 1;
}

static void append_event(struct log_queue *q, const char *stream, const char *message, size_t len)
{
    size_t size = event_size(stream, len);
    struct queued_log_event *e = xmalloc(size);
    *e = (struct queued_log_event){
        .outcome = SLUICE_REJECTED, .time_ms = worker_wall_ms(), .len = len};
    memcpy(e->message, message, len);
    utf8_replace_invalid(e->message, len);
    e->stream = memcpy(e->message + len, stream, strlen(stream) + 1);
    STAILQ_INSERT_TAIL(&q->events, e, next);
    q->bytes += size;
    atomic_pool_take(&totals.bytes, job_get_tenant(q->all->job), size);
}

static void count_lost_event(struct log_queue *q, const char *stream)
{
    if (q->unmarked++ == 0) {
        snprintf(q->loss_stream, sizeof q->loss_stream, "%s", stream);
    }
    q->unreported++;
    totals.lost++;
}

/* Counts and frees the events of a list. With `keep`, those that can be sent again remain. */
static void retire_events(struct log_queue *q, struct log_event_list *list, bool keep)
{
    struct queued_log_event *e = STAILQ_FIRST(list);
    STAILQ_INIT(list);
    for (struct queued_log_event *next; e != NULL; e = next) {
        next = STAILQ_NEXT(e, next);
        if (keep && e->outcome == SLUICE_REJECTED) {
            STAILQ_INSERT_TAIL(list, e, next);
            continue;
        }
        if (e->outcome == SLUICE_DONE) {
            totals.stored++;
        } else {
            count_lost_event(q, e->stream);
        }
        size_t size = event_size(e->stream, e->len);
        q->bytes -= size;
        atomic_pool_release(&totals.bytes, job_get_tenant(q->all->job), size);
        free(e);
    }
}

static void report_losses(struct log_queue *q)
{
    if (q->unreported > 0) {
        job_log_loss(q->all->job, "up to %" PRIu64 " events are missing from log group %s",
                     q->unreported, q->writer.group);
        q->unreported = 0;
        q->reported_ms = worker_now_ms();
    }
}

/* ---- writing ---- */

static bool queue_is_refused(const struct log_queue *q)
{
    return q->code != 0 && sluice_error_retry(q->code) == SLUICE_RETRY_NEVER;
}

/* Requires that no other thread is writing the queue. */
static bool queue_has_work(const struct log_queue *q)
{
    return !STAILQ_EMPTY(&q->events) || q->writer.n_unindexed > 0;
}

/* Applies the result of a write. A refusal is retried for half a minute, because a group or a
 * policy is often created just after its job. */
static void finish_write(struct log_queue *q, int code)
{
    if (code != 0 && code != q->code) {
        job_log(q->all->job, "cannot write to log group %s: %s", q->writer.group, q->writer.err);
    }
    q->code = code;
    q->retry_ms = code != 0 ? backoff_next(PAUSE_MS, RETRY_MAX_MS, q->retry_ms) : 0;
    q->due_ms = worker_now_ms() + max_u64(q->retry_ms, PAUSE_MS);
    if (queue_is_refused(q) && q->retry_ms == RETRY_MAX_MS) {
        retire_events(q, &q->events, false);
        q->writer.n_unindexed = 0;
    }
    if (code == 0 && q->unmarked > 0) {
        char text[96];
        snprintf(text, sizeof text, "SLUICE_LOGS_DROPPED Up to %" PRIu64 " events are missing.\n",
                 q->unmarked);
        append_event(q, q->loss_stream, text, strlen(text));
        q->unmarked = 0;
        report_losses(q);
    }
}

/* Writes the oldest events. Releases the lock meanwhile. */
static void write_oldest(struct log_queue *q)
{
    struct log_event_list batch = STAILQ_HEAD_INITIALIZER(batch);
    for (size_t bytes = 0; bytes < WRITE_BYTES && !STAILQ_EMPTY(&q->events);) {
        struct queued_log_event *e = STAILQ_FIRST(&q->events);
        STAILQ_REMOVE_HEAD(&q->events, next);
        STAILQ_INSERT_TAIL(&batch, e, next);
        bytes += event_size(e->stream, e->len);
    }
    q->began_ms = worker_now_ms();
    pthread_mutex_unlock(&q->all->lock);
    int code = log_writer_write(&q->writer, &batch);
    pthread_mutex_lock(&q->all->lock);
    retire_events(q, &batch, true);
    STAILQ_CONCAT(&batch, &q->events);
    STAILQ_CONCAT(&q->events, &batch);
    finish_write(q, code);
    pthread_cond_broadcast(&q->all->written);
}

static void run_write_task(struct thread_task *t)
{
    struct log_queue *q = container_of(t, struct log_queue, task);
    pthread_mutex_lock(&q->all->lock);
    do {
        write_oldest(q);
    } while (q->code == 0 && q->bytes >= WRITE_BYTES && q->all->started);
    q->busy = false;
    pthread_mutex_unlock(&q->all->lock);
}

static void start_write(struct log_queue *q)
{
    if (!q->busy && q->all->started && queue_has_work(q)) {
        q->busy = true;
        q->began_ms = worker_now_ms();
        job_submit_thread_task(q->all->job, &q->task);
    }
}

/* Returns true once `size` more bytes fit, or false if the queue is not draining. */
static bool await_capacity(struct log_queue *q, size_t size)
{
    while (
        q->bytes + size > (queue_is_refused(q) ? REFUSED_BYTES_MAX : QUEUE_BYTES_MAX) ||
        (q->bytes > 0 && !atomic_pool_admits(&totals.bytes, job_get_tenant(q->all->job), size))) {
        totals.bytes.refusals++;
        if (q->code != 0) {
            return false;
        }
        start_write(q);
        if (!q->busy || worker_now_ms() >= q->began_ms + STALL_MS) {
            return false;
        }
        struct timespec until;
        clock_gettime(CLOCK_REALTIME, &until);
        until.tv_sec++;
        pthread_cond_timedwait(&q->all->written, &q->all->lock, &until);
    }
    return true;
}

void log_queue_add(struct log_queue *q, const char *stream, const char *message, size_t len)
{
    if (atomic_load(&q->all->job->feature_level) < LOG_GROUP_FEATURE_LEVEL) {
        return;
    }
    pthread_mutex_lock(&q->all->lock);
    if (await_capacity(q, event_size(stream, len))) {
        append_event(q, stream, message, len);
    } else {
        count_lost_event(q, stream);
    }
    if (q->code == 0 && q->bytes >= WRITE_BYTES) {
        start_write(q);
    }
    pthread_mutex_unlock(&q->all->lock);
}

/* ---- life cycle ---- */

struct log_queue *job_events_get_queue(struct job *j, const char *group, bool creates_group)
{
    struct job_events *all = j->events;
    pthread_mutex_lock(&all->lock);
    struct log_queue *q = SLIST_FIRST(&all->queues);
    while (q != NULL && strcmp(q->writer.group, group) != 0) {
        q = SLIST_NEXT(q, next);
    }
    if (q == NULL) {
        q = xcalloc(1, sizeof *q);
        q->all = all;
        q->task.run = run_write_task;
        q->writer.job = j;
        q->writer.creates_group = creates_group;
        q->writer.deadline_ms = &all->deadline_ms;
        snprintf(q->writer.group, sizeof q->writer.group, "%s", group);
        STAILQ_INIT(&q->events);
        SLIST_INSERT_HEAD(&all->queues, q, next);
    }
    pthread_mutex_unlock(&all->lock);
    return q;
}

void job_events_open(struct job *j)
{
    j->events = xcalloc(1, sizeof *j->events);
    j->events->job = j;
    pthread_mutex_init(&j->events->lock, NULL);
    pthread_cond_init(&j->events->written, NULL);
}

void job_events_start(struct job *j)
{
    pthread_mutex_lock(&j->events->lock);
    j->events->started = true;
    j->events->deadline_ms = 0;
    pthread_mutex_unlock(&j->events->lock);
}

void job_events_poll(struct job *j, uint64_t now_ms)
{
    pthread_mutex_lock(&j->events->lock);
    for (struct log_queue *q = SLIST_FIRST(&j->events->queues); q != NULL;
         q = SLIST_NEXT(q, next)) {
        if (now_ms >= q->due_ms) {
            start_write(q);
        }
        if (q->reported_ms == 0 || now_ms >= q->reported_ms + LOSS_REPORT_MS) {
            report_losses(q);
        }
    }
    pthread_mutex_unlock(&j->events->lock);
}

void job_events_stop(struct job *j)
{
    struct job_events *all = j->events;
    pthread_mutex_lock(&all->lock);
    all->started = false;
    all->deadline_ms = worker_now_ms() + STOP_MS;
    for (struct log_queue *q = SLIST_FIRST(&all->queues); q != NULL; q = SLIST_NEXT(q, next)) {
        while (q->busy) {
            pthread_cond_wait(&all->written, &all->lock);
        }
        for (bool works = true; works && queue_has_work(q) && worker_now_ms() < all->deadline_ms;) {
            write_oldest(q);
            works = q->code == 0;
        }
        if (atomic_load(&j->stop)) { /* after a restart, the next run writes them */
            retire_events(q, &q->events, false);
        }
        report_losses(q);
        pthread_mutex_unlock(&all->lock);
        log_writer_reset(&q->writer);
        pthread_mutex_lock(&all->lock);
    }
    pthread_mutex_unlock(&all->lock);
}

void job_events_close(struct job *j)
{
    struct job_events *all = j->events;
    while (!SLIST_EMPTY(&all->queues)) {
        struct log_queue *q = SLIST_FIRST(&all->queues);
        SLIST_REMOVE_HEAD(&all->queues, next);
        retire_events(q, &q->events, false);
        report_losses(q);
        free(q);
    }
    pthread_cond_destroy(&all->written);
    pthread_mutex_destroy(&all->lock);
    free(all);
}
