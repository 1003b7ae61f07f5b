/* One job: a thread that fetches its task, starts it, saves what it tells, and stops it. */
#include "client/worker/worker.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>

#include "proto/base.h"
#include "proto/connection.h"
#include "proto/job.h"

enum {
    AGAIN_MIN_MS = 1000,
    AGAIN_MAX_MS = 60000,
    SOURCE_MS = 30000,
    TURN_MS = 1000,
    LAG_MS = 200,
    TASK_MS = 5000
};

const struct sluice_client_options *job_client(const struct job *j)
{
    return &j->client;
}
const char *job_application(const struct job *j)
{
    return j->application;
}
const char *job_worker(const struct job *j)
{
    return j->worker->name;
}
struct memory *job_memory(struct job *j)
{
    return &j->worker->memory;
}
uint64_t job_retention_ms(const struct job *j)
{
    return atomic_load(&j->retention_ms);
}

void job_fail(struct job *j, const char *why)
{
    pthread_mutex_lock(&j->lock);
    j->failed = true;
    snprintf(j->why, sizeof j->why, "%s", why);
    pthread_cond_signal(&j->changed);
    pthread_mutex_unlock(&j->lock);
}

void job_stop(struct job *j)
{
    pthread_mutex_lock(&j->lock);
    j->stop = true;
    pthread_cond_signal(&j->changed);
    pthread_mutex_unlock(&j->lock);
}

bool job_over(struct job *j)
{
    pthread_mutex_lock(&j->lock);
    bool over = j->over;
    pthread_mutex_unlock(&j->lock);
    return over;
}

/* True: it is to be stopped, or (with `failure`) has failed. */
static bool job_wait(struct job *j, uint64_t ms, bool failure)
{
    struct timespec until;
    clock_gettime(CLOCK_MONOTONIC, &until);
    until.tv_sec += (time_t)(ms / 1000);
    until.tv_nsec += (long)(ms % 1000) * 1000000;
    until.tv_sec += until.tv_nsec / 1000000000;
    until.tv_nsec %= 1000000000;
    pthread_mutex_lock(&j->lock);
    while (!j->stop && !(failure && j->failed) &&
           pthread_cond_timedwait(&j->changed, &j->lock, &until) == 0) {
    }
    bool ended = j->stop || (failure && j->failed);
    pthread_mutex_unlock(&j->lock);
    return ended;
}

/* What concerns the job as a whole. */
static void tell_all(struct job *j, const char *why)
{
    static const uint8_t none[16];
    Sluice__JobState state = SLUICE__JOB_STATE__INIT;
    state.state = why != NULL ? SLUICE__JOB_STATE__STATE__STUCK : SLUICE__JOB_STATE__STATE__RUNNING;
    state.reason = (char *)(uintptr_t)(why != NULL ? why : "");
    state.since_ms = state.told_ms = worker_wall_ms();
    job_tell(j, none, UINT32_MAX, &state);
}

/* NULL: *code and `why` say why not. */
static Sluice__JobTaskReply *fetch_task(struct job *j, struct sluice *s, int *code, char why[256])
{
    Sluice__JobTask m = SLUICE__JOB_TASK__INIT;
    m.kind = j->kind->kind;
    m.name = j->name;
    m.account = j->account;
    ProtobufCMessage *reply;
    *code = sluice_request(s, FRAME_JOB_TASK, &m.base, NULL, &reply);
    if (*code != 0) {
        const char *message = sluice_message(s);
        snprintf(why, 256, "%s", message[0] != '\0' ? message : sluice_error_text(*code));
        return NULL;
    }
    Sluice__JobTaskReply *task = (Sluice__JobTaskReply *)reply;
    if (task->region[0] == '\0') {
        task->region = xstrdup("us-east-1"); /* an older node; the empty text is nobody's memory */
    }
    return task;
}

/* 0, or why the stream cannot be read. *retention_ms: what it was, or less. */
static int look_at_stream(struct sluice *s, const char *stream, uint64_t *retention_ms,
                          char why[256])
{
    Sluice__StreamDescribe m = SLUICE__STREAM_DESCRIBE__INIT;
    m.name = (char *)(uintptr_t)stream;
    ProtobufCMessage *reply;
    int code = sluice_request(s, FRAME_STREAM_DESCRIBE, &m.base, NULL, &reply);
    if (code == 0) {
        const Sluice__StreamReply *r = (const Sluice__StreamReply *)reply;
        uint64_t ms = r->stream != NULL ? (uint64_t)r->stream->retention_hours * 3600000 : 0;
        *retention_ms = *retention_ms == 0 ? ms : min_u64(*retention_ms, ms);
        protobuf_c_message_free_unpacked(reply, NULL);
        return 0;
    }
    const char *message = sluice_message(s);
    snprintf(why, 256, "stream '%.100s': %.140s", stream,
             message[0] != '\0'           ? message
             : code == SLUICE_E_NOT_FOUND ? "it does not exist"
                                          : sluice_error_text(code));
    return code;
}

/* Their retention; and whether they are there at all, which the job's state tells. told: what was said last. */
static void look_at_sources(struct job *j, struct sluice *s, const Sluice__JobInfo *job, int *told)
{
    size_t n = job->query != NULL ? job->query->n_inputs : job->stream[0] != '\0';
    uint64_t retention_ms = 0;
    char why[256];
    int code = 0;
    for (size_t i = 0; i < n && code == 0; i++) {
        const char *stream = job->query != NULL ? job->query->inputs[i]->stream : job->stream;
        code = look_at_stream(s, stream, &retention_ms, why);
    }
    if (retention_ms != 0) {
        atomic_store(&j->retention_ms, retention_ms);
    }
    if (n == 0 ||
        (code != *told && (code == 0 || code == SLUICE_E_NOT_FOUND || code == SLUICE_E_DENIED))) {
        tell_all(j, code == 0 ? NULL : why);
        *told = code;
    }
}

/* Secrets do not stay in memory that is given back. */
static void task_free(Sluice__JobTaskReply *task)
{
    for (size_t i = 0; i < task->n_connections; i++) {
        explicit_bzero(task->connections[i]->secret, strlen(task->connections[i]->secret));
    }
    protobuf_c_message_free_unpacked(&task->base, NULL);
}

static bool same_connections(const Sluice__JobTaskReply *a, const Sluice__JobTaskReply *b)
{
    bool same = a->n_connections == b->n_connections;
    for (size_t i = 0; same && i < a->n_connections; i++) {
        const Sluice__Connection *x = a->connections[i], *y = b->connections[i];
        same = strcmp(x->name, y->name) == 0 && x->created_ms == y->created_ms &&
               x->updated_ms == y->updated_ms;
    }
    return same;
}

/* Somebody changed a connection, which leaves the job's version as it is; or took away what the job needs,
 * such as the right to call a function. */
static bool needs_changed(struct job *j, struct sluice *s, const Sluice__JobTaskReply *task)
{
    char why[256];
    int code;
    Sluice__JobTaskReply *now = fetch_task(j, s, &code, why);
    bool other = now != NULL ? !same_connections(task, now)
                             : code == SLUICE_E_DENIED || code == SLUICE_E_NOT_FOUND;
    if (now != NULL) {
        task_free(now);
    }
    return other;
}

/* What a running job needs now and then. */
struct care {
    uint64_t connections_ms, source_ms, trim_ms; /* when it was done last */
    uint64_t changes;
    int source; /* what was told of it; -1: nothing yet */
};

static struct care care_begin(const struct job *j)
{
    uint64_t now = worker_now_ms();
    return (struct care){.connections_ms = now,
                         .trim_ms = now,
                         .changes = atomic_load(&j->worker->changes),
                         .source = -1};
}

/* False: it has to start anew. */
static bool care_turn(struct job *j, struct sluice *s, const Sluice__JobTaskReply *task,
                      struct care *c)
{
    uint64_t now = worker_now_ms();
    if (c->changes != atomic_load(&j->worker->changes) && now - c->connections_ms >= TASK_MS) {
        c->changes = atomic_load(&j->worker->changes);
        c->connections_ms = now;
        if (needs_changed(j, s, task)) {
            job_log(j, "starts anew, since a connection or a right has changed");
            return false;
        }
    }
    if (c->source_ms == 0 || now - c->source_ms >= SOURCE_MS) {
        look_at_sources(j, s, task->job, &c->source);
        c->source_ms = now;
    }
    if (job_has_records(task->job) && now - c->trim_ms >= JOB_SAVE_MS) {
        job_trim(j, s, task->job);
        c->trim_ms = now;
    }
    job_items_save(j, s, false);
    return true;
}

/* Logs the warning of each connection once. Older nodes send none, so the worker derives it. */
static void log_connection_warnings(struct job *j, const Sluice__JobTaskReply *task)
{
    for (size_t i = 0; i < task->n_connections; i++) {
        const Sluice__Connection *c = task->connections[i];
        char warning[CONNECTION_WARNING_MAX];
        size_t first = 0;
        while (strcmp(task->connections[first]->name, c->name) != 0) {
            first++;
        }
        if (first == i && connection_format_warning(c, c->secret[0] != '\0', warning)) {
            job_log(j, "warning: %s", warning);
        }
    }
}

/* Until it is to be stopped or fails. False: it never began, or failed. */
static bool run(struct job *j, struct sluice *s, char why[256])
{
    int code;
    Sluice__JobTaskReply *task = fetch_task(j, s, &code, why);
    /* The node that answers may know less than the one that told of the change. */
    while (task != NULL && task->job->version < j->version && !job_wait(j, LAG_MS, false)) {
        task_free(task);
        task = fetch_task(j, s, &code, why);
    }
    if (task == NULL) {
        return false;
    }
    if (task->job->delivery != NULL && !job_versions_load(j, s, task->job)) {
        snprintf(why, 256, "its settings cannot be saved beside its checkpoints");
        task_free(task);
        return false;
    }
    void *running = j->kind->start(j, task, why);
    if (running != NULL) {
        job_log(j, "started with version %llu", (unsigned long long)task->job->version);
        log_connection_warnings(j, task);
        struct care care = care_begin(j);
        while (care_turn(j, s, task, &care) && !job_wait(j, TURN_MS, true)) {
        }
        j->kind->stop(running);
        pthread_mutex_lock(&j->lock);
        snprintf(why, 256, "%s", j->why);
        bool failed = j->failed && !j->stop;
        j->failed = false;
        pthread_mutex_unlock(&j->lock);
        running = failed ? NULL : running;
    }
    job_versions_free(j);
    task_free(task);
    return running != NULL;
}

static void *job_main(void *arg)
{
    struct job *j = arg;
    uint64_t pause = AGAIN_MIN_MS;
    char why[256] = "", told[256] = "";
    bool stop = false;
    while (!stop) {
        struct sluice *s = NULL;
        int code = sluice_connect_with(&j->client, &s);
        if (code != 0) {
            snprintf(why, sizeof why, "%s", sluice_error_text(code));
        }
        uint64_t began = worker_now_ms();
        bool done = s != NULL && run(j, s, why);
        if (!done) {
            tell_all(j, why);
        }
        if (!done && strcmp(why, told) != 0) {
            job_log(j, "it does not run: %s", why);
            memcpy(told, why, sizeof told);
        }
        if (s != NULL) {
            job_items_save(j, s, true);
            sluice_disconnect(s);
        }
        pause = worker_now_ms() - began > AGAIN_MAX_MS ? AGAIN_MIN_MS : pause;
        stop = job_wait(j, done ? 0 : pause, false);
        pause = min_u64(pause * 2, AGAIN_MAX_MS);
    }
    worker_log("info", j->application, "stopped");
    pthread_mutex_lock(&j->lock);
    j->over = true;
    pthread_mutex_unlock(&j->lock);
    return NULL;
}

struct job *job_open(struct worker *w, const struct job_kind *kind, const Sluice__JobInfo *info)
{
    struct job *j = xcalloc(1, sizeof *j);
    j->worker = w;
    j->kind = kind;
    snprintf(j->account, sizeof j->account, "%s", info->account);
    snprintf(j->name, sizeof j->name, "%s", info->name);
    snprintf(j->application, sizeof j->application, "%s:%s", kind->noun, j->name);
    snprintf(j->task, sizeof j->task, "%s/%s", kind->noun, j->name);
    memcpy(j->id, info->id.data, sizeof j->id);
    j->version = info->version;
    j->client = w->client;
    j->client.account = j->client.job_account = j->account;
    j->client.job = j->task;
    pthread_condattr_t monotonic;
    pthread_condattr_init(&monotonic);
    pthread_condattr_setclock(&monotonic, CLOCK_MONOTONIC);
    pthread_cond_init(&j->changed, &monotonic);
    pthread_condattr_destroy(&monotonic);
    pthread_mutex_init(&j->lock, NULL);
    job_items_open(j);
    if (pthread_create(&j->thread, NULL, job_main, j) != 0) {
        memory_exhausted(NULL, sizeof *j);
    }
    return j;
}

void job_close(struct job *j)
{
    pthread_join(j->thread, NULL);
    job_items_close(j);
    pthread_cond_destroy(&j->changed);
    pthread_mutex_destroy(&j->lock);
    free(j);
}
