/* The jobs of the cluster, and what of them runs here. A job that changed is ended first: its successor
 * starts when a later turn finds it gone. */
#include "client/worker/worker.h"

#include <stdio.h>
#include <stdlib.h>
#include <time.h>
#include <unistd.h>

#include "client/worker/functions/functions.h"
#include "proto/base.h"

/* A new kind of job stands here. */
static const struct job_kind *const kinds[] = {&job_delivery, &job_functions, &job_mapping,
                                               &job_query};

static uint64_t clock_ms(clockid_t clock)
{
    struct timespec t;
    clock_gettime(clock, &t);
    return (uint64_t)t.tv_sec * 1000 + (uint64_t)t.tv_nsec / 1000000;
}

uint64_t worker_now_ms(void)
{
    return clock_ms(CLOCK_BOOTTIME) + 1;
}

uint64_t worker_wall_ms(void)
{
    return clock_ms(CLOCK_REALTIME);
}

static const char *given(const char *text)
{
    return text[0] != '\0' ? text : NULL;
}

void worker_open(struct worker *w, const struct worker_settings *s)
{
    *w = (struct worker){.settings = s, .memory = {.max = s->memory_bytes}};
    w->client = (struct sluice_client_options){.endpoints = s->endpoints,
                                               .agent = "sluice-worker/" SLUICE_VERSION,
                                               .ca = given(s->ca),
                                               .cert = given(s->cert),
                                               .key = given(s->key)};
    if (w->client.cert == NULL) { /* a user with an access key */
        struct sluice_client_options environment = {.endpoints = s->endpoints};
        sluice_client_environment(&environment);
        w->client.access_key = environment.access_key;
        w->client.secret_key = environment.secret_key;
    }
    snprintf(w->name, sizeof w->name, "%.*s", (int)sizeof w->name - 1, s->name);
    if (w->name[0] == '\0') {
        gethostname(w->name, sizeof w->name - 1);
    }
    pthread_mutex_init(&w->lock, NULL);
    LIST_INIT(&w->jobs);
    sql_process_configure(&s->sql);
    functions_open(&s->function);
    queries_open(&s->query);
}

static struct job *job_find(struct worker *w, const struct job_kind *kind, const Sluice__JobInfo *i)
{
    struct job *j;
    LIST_FOREACH(j, &w->jobs, others)
    {
        if (j->kind == kind && strcmp(j->name, i->name) == 0 &&
            strcmp(j->account, i->account) == 0) {
            return j;
        }
    }
    return NULL;
}

static void take(struct worker *w, const Sluice__JobInfo *i)
{
    const struct job_kind *kind = NULL;
    for (size_t k = 0; k < ARRAY_LEN(kinds); k++) {
        kind = kinds[k]->kind == i->kind ? kinds[k] : kind;
    }
    if (kind == NULL || i->paused || i->deleting || !i->ready || i->id.len != 16) {
        return;
    }
    struct job *j = job_find(w, kind, i);
    if (j != NULL) {
        j->seen = j->version == i->version && memcmp(j->id, i->id.data, 16) == 0;
    } else if (w->n_jobs >= WORKER_JOBS_MAX) {
        worker_log("error", "worker", "%s '%s' is left to other workers: this one runs %d jobs",
                   kind->noun, i->name, WORKER_JOBS_MAX);
    } else {
        j = job_open(w, kind, i);
        j->seen = true;
        pthread_mutex_lock(&w->lock);
        LIST_INSERT_HEAD(&w->jobs, j, others);
        w->n_jobs++;
        pthread_mutex_unlock(&w->lock);
    }
}

static void reap(struct worker *w)
{
    struct job *j, *next;
    for (j = LIST_FIRST(&w->jobs); j != NULL; j = next) {
        next = LIST_NEXT(j, others);
        if (job_over(j)) {
            pthread_mutex_lock(&w->lock);
            LIST_REMOVE(j, others);
            w->n_jobs--;
            pthread_mutex_unlock(&w->lock);
            job_close(j);
            w->version = 0; /* it may have to start anew */
        }
    }
}

/* All pages of the list. 0: w->version is theirs; else why there is none. */
static int list_jobs(struct worker *w, struct sluice *s, bool *unchanged)
{
    char after[256] = "";
    uint64_t version = 0;
    for (;;) {
        Sluice__JobList m = SLUICE__JOB_LIST__INIT;
        m.all_accounts = true;
        m.after = after;
        m.known = w->version;
        ProtobufCMessage *reply;
        int code = sluice_request(s, FRAME_JOB_LIST, &m.base, NULL, &reply);
        if (code != 0) {
            return code;
        }
        Sluice__JobListReply *r = (Sluice__JobListReply *)reply;
        *unchanged = r->unchanged || r->map_version < w->version;
        version = version == 0 ? r->map_version : version;
        for (size_t i = 0; i < r->n_jobs && !*unchanged; i++) {
            take(w, r->jobs[i]);
        }
        snprintf(after, sizeof after, "%s", r->next);
        protobuf_c_message_free_unpacked(reply, NULL);
        if (*unchanged || after[0] == '\0') {
            break;
        }
    }
    w->version = *unchanged ? w->version : version;
    return 0;
}

void worker_turn(struct worker *w, struct sluice *s)
{
    reap(w);
    struct job *j;
    LIST_FOREACH(j, &w->jobs, others)
    {
        j->seen = false;
    }
    bool unchanged = false;
    int code = list_jobs(w, s, &unchanged);
    bool connected = code == 0;
    if (connected != atomic_exchange(&w->connected, connected)) {
        worker_log(connected ? "info" : "error", "worker", "%s%s%s",
                   connected ? "connected to the cluster" : "cannot ask for the jobs: ",
                   connected ? "" : sluice_error_text(code),
                   connected ? "" : "; what runs goes on as long as it can");
    }
    if (!connected || unchanged) {
        return;
    }
    atomic_fetch_add(&w->changes, 1);
    LIST_FOREACH(j, &w->jobs, others)
    {
        if (!j->seen) {
            job_stop(j);
        }
    }
}

void worker_close(struct worker *w)
{
    struct job *j;
    LIST_FOREACH(j, &w->jobs, others)
    {
        job_stop(j);
    }
    while ((j = LIST_FIRST(&w->jobs)) != NULL) {
        LIST_REMOVE(j, others);
        job_close(j);
    }
    functions_close();
    pthread_mutex_destroy(&w->lock);
}
