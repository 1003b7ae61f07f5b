/* mapping_failures.c: sends reports about discarded batches to the mapping's on-failure
 * destination: a stream, a delivery, a bucket or an HTTP endpoint. */
#include <stdio.h>
#include <stdlib.h>

#include "client/worker/functions/failure_bucket.h"
#include "client/worker/functions/http.h"
#include "client/worker/functions/mapping_run.h"
#include "proto/base.h"
#include "proto/connection.h"
#include "proto/internal_stream.h"
#include "proto/job.h"
#include "proto/util/err.h"

enum { TIMEOUT_MS = 30000 };

/* A report about a discarded batch that is being sent. */
struct failure_report {
    struct job_task work; /* thread pool item, used for a bucket or an HTTP endpoint */
    STAILQ_ENTRY(failure_report) next;
    struct failure_destination *to;
    struct mapping_lease *held; /* the shard to notify; NULL: it has been released */
    uint32_t lane;
    char key[32], *message;
    char err[ERR_MAX]; /* error message; "": the report was delivered */
};

struct failure_destination {
    struct mapping_run *run;
    /* name of the destination stream; "": the destination is `http` or `bucket` */
    char stream[JOB_FULL_NAME_MAX + 2];
    struct http_function *http;
    struct failure_bucket *bucket;
    struct sluice_producer *producer;
    STAILQ_HEAD(, failure_report) waiting; /* reports that the producer has not accepted yet */
    bool pump;                             /* reports were queued since the last failures_pump() */
};

static void finish_report(struct failure_report *t)
{
    struct mapping_lease *h = t->held;
    if (h != NULL) {
        h->reports[t->lane] = NULL;
        mapping_shard_failed(h->shard, t->lane, t->err[0] != '\0' ? t->err : NULL);
        mapping_lease_wake(h);
    }
    free(t->message);
    free(t);
}

/* ---- to an HTTP endpoint or a bucket ---- */

static bool is_cancelled(void *user)
{
    return atomic_load(&((struct failure_report *)user)->to->run->cancel);
}

static void post_report(struct job_task *w)
{
    struct failure_report *t = container_of(w, struct failure_report, work);
    const struct function_call call = {
        .event = t->message, .len = strlen(t->message), .cancelled = is_cancelled, .user = t};
    struct function_result a;
    http_function_call(t->to->http, &call, TIMEOUT_MS, &a);
    if (a.outcome != FUNCTION_RETURNED) {
        err_set(t->err, "%s",
                a.err[0] != '\0' ? a.err
                : a.len > 0      ? (const char *)a.payload
                                 : "it was refused");
    }
    function_result_free(&a);
}

static void store_report(struct job_task *w)
{
    struct failure_report *t = container_of(w, struct failure_report, work);
    failure_bucket_put(t->to->bucket, t->message, &t->to->run->cancel, t->err);
}

static void on_report_posted(struct env_msg *m)
{
    struct failure_report *t = container_of(m, struct failure_report, work.msg);
    struct mapping_run *r = t->to->run;
    finish_report(t);
    r->posting--;
}

/* ---- into a stream ---- */

static void on_put_done(const struct sluice_put_result *r, void *user)
{
    struct failure_report *t = user;
    if (r->code != 0) {
        err_set(t->err, "stream '%s': %s", t->to->stream,
                r->message[0] != '\0' ? r->message : sluice_error_text(r->code));
    }
    finish_report(t);
}

static void put_waiting(struct failure_destination *f)
{
    for (struct failure_report *t; (t = STAILQ_FIRST(&f->waiting)) != NULL;) {
        const struct sluice_record r = {.key = t->key,
                                        .key_len = strlen(t->key),
                                        .data = t->message,
                                        .data_len = strlen(t->message)};
        int code = sluice_producer_put(f->producer, &r, on_put_done, t);
        if (code == SLUICE_E_BUSY) {
            return; /* the producer's `writable` callback continues */
        }
        STAILQ_REMOVE_HEAD(&f->waiting, next);
        if (code != 0) {
            const char *err = "";
            sluice_producer_error(f->producer, &err);
            err_set(t->err, "stream '%s': %s", f->stream,
                    err[0] != '\0' ? err : sluice_error_text(code));
            finish_report(t);
        }
    }
}

static void writable(struct sluice_producer *p, void *user)
{
    (void)p;
    put_waiting(user);
}

static void producer_close(struct failure_destination *f)
{
    if (f->producer != NULL) {
        struct sluice_producer *p = f->producer;
        f->producer = NULL;
        sluice_producer_close(p);
    }
}

/* Opens the producer if there is none. Replaces one that has failed permanently, for example
 * because its stream was deleted. Returns 0 or an error code. */
static int producer_open(struct failure_destination *f)
{
    if (f->producer != NULL && STAILQ_EMPTY(&f->waiting) &&
        sluice_producer_error(f->producer, NULL) != 0) {
        producer_close(f);
    }
    const struct sluice_producer_options o = {
        .writable = writable, .user = f, .delivery_timeout_ms = TIMEOUT_MS};
    return f->producer != NULL ? 0
                               : sluice_producer_open(f->run->client, f->stream, &o, &f->producer);
}

/* ---- common to all destinations ---- */

void failures_report(void *user, uint32_t lane, const char *message)
{
    struct mapping_lease *h = user;
    struct failure_destination *f = h->run->failures;
    struct failure_report *t = h->reports[lane] = xcalloc(1, sizeof *t);
    t->to = f;
    t->held = h;
    t->lane = lane;
    t->message = xstrdup(message);
    snprintf(t->key, sizeof t->key, "shardId-%012u", h->consumer->shard);
    if (f->stream[0] == '\0') {
        t->work = (struct job_task){.run = f->bucket != NULL ? store_report : post_report,
                                    .done = on_report_posted};
        h->run->posting++;
        job_submit_task(h->run->job, &t->work);
        return;
    }
    int code = producer_open(f);
    sluice_assert(code == 0);
    STAILQ_INSERT_TAIL(&f->waiting, t, next);
    f->pump = true;
    mapping_lease_wake(h);
}

void failures_pump(struct mapping_run *r)
{
    if (r->failures != NULL && r->failures->pump) {
        r->failures->pump = false;
        put_waiting(r->failures);
    }
}

void failures_detach(struct mapping_lease *h)
{
    for (uint32_t i = 0; i < MAPPING_GROUPS_MAX; i++) {
        if (h->reports[i] != NULL) {
            h->reports[i]->held = NULL;
            h->reports[i] = NULL;
        }
    }
}

bool failures_open(struct mapping_run *r, char err[ERR_MAX])
{
    const Sluice__MappingFailures *m = r->task->job->mapping->failures;
    if (m == NULL) {
        return true;
    }
    struct failure_destination *f = r->failures = xcalloc(1, sizeof *f);
    f->run = r;
    STAILQ_INIT(&f->waiting);
    if (m->stream[0] != '\0') {
        snprintf(f->stream, sizeof f->stream, "%s", m->stream);
        return true;
    }
    if (m->delivery[0] != '\0') {
        snprintf(f->stream, sizeof f->stream, "%.65s",
                 internal_stream_name(INTERNAL_DIRECT_PUTS, m->delivery).text);
        return true;
    }
    const char *name = m->bucket[0] != '\0' ? m->bucket_connection : m->connection;
    const Sluice__Connection *c = connection_of_task(r->task, name);
    if (c == NULL) {
        return err_fail(err, "the on-failure connection '%.100s' is missing", name);
    }
    if (m->bucket[0] != '\0') {
        f->bucket = failure_bucket_open(r->task->job, c, job_get_s3_role(r->job), err);
        return f->bucket != NULL;
    }
    return http_function_open(c, &f->http, err) == 0;
}

void failures_end(struct mapping_run *r)
{
    if (r->failures != NULL) {
        struct failure_destination *f = r->failures;
        for (struct failure_report *t; (t = STAILQ_FIRST(&f->waiting)) != NULL;) {
            STAILQ_REMOVE_HEAD(&f->waiting, next);
            finish_report(t);
        }
        producer_close(f);
    }
}

void failures_close_idle(struct mapping_run *r)
{
    if (r->failures != NULL) {
        http_function_close_idle(r->failures->http);
    }
}

void failures_close(struct mapping_run *r)
{
    if (r->failures != NULL) {
        http_function_close(r->failures->http);
        failure_bucket_close(r->failures->bucket);
        free(r->failures);
        r->failures = NULL;
    }
}
