/* Where messages about batches that were given up go: into a stream, into a delivery, or to an address. */
#include <stdio.h>
#include <stdlib.h>

#include "client/worker/functions/http.h"
#include "client/worker/functions/mapping_run.h"
#include "proto/base.h"
#include "proto/job.h"
#include "proto/util/err.h"

enum { TIMEOUT_MS = 30000 };

/* A message on its way. */
struct telling {
    struct job_task work; /* to an address */
    STAILQ_ENTRY(telling) next;
    struct failures *to;
    struct held *held; /* NULL: nobody is told */
    uint32_t lane;
    char key[32], *message;
    char why[ERR_MAX]; /* "": it is there */
};

struct failures {
    struct mapping_run *run;
    char stream[JOB_FULL_NAME_MAX + 2]; /* "": it is an address, */
    struct http_function *http;
    struct sluice_producer *producer;
    STAILQ_HEAD(, telling) waiting; /* for the producer */
    bool pump;                      /* some are new */
};

static void told(struct telling *t)
{
    struct held *h = t->held;
    if (h != NULL) {
        h->telling[t->lane] = NULL;
        mapping_shard_failed(h->shard, t->lane, t->why[0] != '\0' ? t->why : NULL);
        held_soon(h);
    }
    free(t->message);
    free(t);
}

/* ---- to an address ----------------------------------------------------------------------------- */

static bool is_cancelled(void *user)
{
    return atomic_load(&((struct telling *)user)->to->run->cancel);
}

static void post(struct job_task *w)
{
    struct telling *t = container_of(w, struct telling, work);
    const struct function_call call = {
        .event = t->message, .len = strlen(t->message), .cancelled = is_cancelled, .user = t};
    struct function_answer a;
    http_function_call(t->to->http, &call, TIMEOUT_MS, &a);
    if (a.outcome != FUNCTION_ANSWERED) {
        err_set(t->why, "%s",
                a.why[0] != '\0' ? a.why
                : a.len > 0      ? (const char *)a.payload
                                 : "it was refused");
    }
    function_answer_free(&a);
}

static void posted(struct env_msg *m)
{
    struct telling *t = container_of(m, struct telling, work.msg);
    struct mapping_run *r = t->to->run;
    told(t);
    r->posting--;
}

/* ---- into a stream --------------------------------------------------------------------------------- */

static void put_ended(const struct sluice_put_result *r, void *user)
{
    struct telling *t = user;
    if (r->code != 0) {
        err_set(t->why, "stream '%s': %s", t->to->stream,
                r->message[0] != '\0' ? r->message : sluice_error_text(r->code));
    }
    told(t);
}

static void put_waiting(struct failures *f)
{
    for (struct telling *t; (t = STAILQ_FIRST(&f->waiting)) != NULL;) {
        const struct sluice_record r = {.key = t->key,
                                        .key_len = strlen(t->key),
                                        .data = t->message,
                                        .data_len = strlen(t->message)};
        int code = sluice_producer_put(f->producer, &r, put_ended, t);
        if (code == SLUICE_E_BUSY) {
            return; /* until `writable` */
        }
        STAILQ_REMOVE_HEAD(&f->waiting, next);
        if (code != 0) {
            const char *why = "";
            sluice_producer_error(f->producer, &why);
            err_set(t->why, "stream '%s': %s", f->stream,
                    why[0] != '\0' ? why : sluice_error_text(code));
            told(t);
        }
    }
}

static void writable(struct sluice_producer *p, void *user)
{
    (void)p;
    put_waiting(user);
}

static void producer_close(struct failures *f)
{
    if (f->producer != NULL) {
        struct sluice_producer *p = f->producer;
        f->producer = NULL;
        sluice_producer_close(p);
    }
}

/* One that cannot work any more, as its stream was gone, makes room for a new one. */
static int producer_open(struct failures *f)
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

/* ---- both ---------------------------------------------------------------------------------------------- */

void failures_tell(void *user, uint32_t lane, const char *message)
{
    struct held *h = user;
    struct failures *f = h->run->failures;
    struct telling *t = h->telling[lane] = xcalloc(1, sizeof *t);
    t->to = f;
    t->held = h;
    t->lane = lane;
    t->message = xstrdup(message);
    snprintf(t->key, sizeof t->key, "shardId-%012u", h->consumer->shard);
    if (f->stream[0] == '\0') {
        t->work = (struct job_task){.run = post, .done = posted};
        h->run->posting++;
        job_submit_task(h->run->job, &t->work);
        return;
    }
    int code = producer_open(f);
    sluice_assert(code == 0);
    STAILQ_INSERT_TAIL(&f->waiting, t, next);
    f->pump = true;
    held_soon(h);
}

void failures_pump(struct mapping_run *r)
{
    if (r->failures != NULL && r->failures->pump) {
        r->failures->pump = false;
        put_waiting(r->failures);
    }
}

void failures_leave(struct held *h)
{
    for (uint32_t i = 0; i < MAPPING_LANES_MAX; i++) {
        if (h->telling[i] != NULL) {
            h->telling[i]->held = NULL;
            h->telling[i] = NULL;
        }
    }
}

static const Sluice__Connection *connection_find(const Sluice__JobTaskReply *task, const char *name)
{
    for (size_t i = 0; i < task->n_connections; i++) {
        if (strcmp(task->connections[i]->name, name) == 0) {
            return task->connections[i];
        }
    }
    return NULL;
}

bool failures_open(struct mapping_run *r, char why[ERR_MAX])
{
    const Sluice__MappingFailures *m = r->task->job->mapping->failures;
    if (m == NULL) {
        return true;
    }
    struct failures *f = r->failures = xcalloc(1, sizeof *f);
    f->run = r;
    STAILQ_INIT(&f->waiting);
    if (m->stream[0] != '\0') {
        snprintf(f->stream, sizeof f->stream, "%s", m->stream);
        return true;
    }
    if (m->delivery[0] != '\0') {
        char full[JOB_FULL_NAME_MAX + 1];
        snprintf(full, sizeof full, "delivery:%.64s", m->delivery);
        job_records_name(full, f->stream, sizeof f->stream);
        return true;
    }
    const Sluice__Connection *c = connection_find(r->task, m->connection);
    if (c == NULL) {
        return err_fail(why, "the connection '%.100s' for failures is missing", m->connection);
    }
    return http_function_open(c, &f->http, why) == 0;
}

void failures_end(struct mapping_run *r)
{
    if (r->failures != NULL) {
        struct failures *f = r->failures;
        for (struct telling *t; (t = STAILQ_FIRST(&f->waiting)) != NULL;) {
            STAILQ_REMOVE_HEAD(&f->waiting, next);
            told(t);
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
        free(r->failures);
        r->failures = NULL;
    }
}
