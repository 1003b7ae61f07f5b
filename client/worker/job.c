/* The life cycle of one job: start, housekeeping, stop, and a retry after a failure.
 *
 *   WAITING -> RUNNING -> STOPPING -> WAITING or ENDED
 *
 * A job has no thread. The scheduler submits one step at a time to the housekeeping pool. */
#include "client/worker/worker.h"

#include <stdio.h>
#include <stdlib.h>

#include "client/worker/job_credentials.h"
#include "client/worker/job_events.h"
#include "client/worker/job_metrics.h"
#include "proto/base.h"
#include "proto/compaction.h"
#include "proto/connection.h"
#include "proto/job.h"
#include "proto/jobs/descriptor.h"
#include "proto/retention.h"
#include "proto/util/array.h"
#include "proto/util/backoff.h"
#include "proto/util/err.h"

enum {
    RESTART_MIN_MS = 1000,
    RESTART_MAX_MS = 60000,
    RETRY_DEMAND_MS = 30000,
    CAPACITY_RESTART_MAX_MS = 16 * 60000,
    SOURCE_CHECK_MS = 30000,
    SOURCE_RECHECK_MS = 3000, /* while the job is reported as stuck on a source */
    HOUSEKEEPING_MS = 1000,
    STALE_RETRY_MS = 200,
    TASK_REFETCH_MS = 5000,
    UPGRADE_CHECK_MS = 30000, /* until the cluster has this worker's feature level */
    HEALTHY_MS = 10000,       /* without a failure; also the longest gap between heartbeats */
    DRAIN_TRIM_MS = 500,      /* a deletion waits for these trims */
    IDLE_TRIM_MS = 300000,    /* between trims while the job's state does not change */
    ACTIVE_TRIM_MS = 120000   /* after a change, checkpoints may still follow for this long */
};

enum job_phase { JOB_WAITING, JOB_RUNNING, JOB_STOPPING, JOB_ENDED };

/* Belongs to the step while `busy` is set, and to the scheduler otherwise. */
struct job_run {
    struct thread_task step;
    struct job *job;
    atomic_bool busy;
    enum job_phase phase;
    uint64_t phase_ms;      /* when the phase began */
    uint64_t not_before_ms; /* the earliest time of the next regular step */
    uint64_t started_ms, pause_ms, capacity_pause_ms;
    unsigned workers; /* that were alive at the last poll */
    Sluice__JobTaskReply *task;
    void *running;
    uint64_t task_ms, source_ms, trim_ms, idle_ms, saved_ms; /* when each was last done */
    uint64_t renew_ms;    /* when the credentials are due for renewal */
    uint64_t changes;     /* worker.changes when the task was last fetched */
    int source;           /* the last reported error of the sources; -1: none reported */
    char logged[ERR_MAX]; /* the last failure that was logged */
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
uint64_t job_cluster_ms(const struct job *j)
{
    return worker_wall_ms() + (uint64_t)atomic_load(&j->worker->clock_behind_ms);
}
const char *job_get_file_directory(const struct job *j)
{
    return j->worker->settings->file_directory;
}
const struct s3_role *job_get_s3_role(const struct job *j)
{
    return &j->worker->s3_role;
}
const Sluice__JobTaskReply *job_get_task(const struct job *j)
{
    return j->run->task;
}
struct memory *job_memory(struct job *j)
{
    return &j->memory;
}

struct tenant_key job_get_tenant(const struct job *j)
{
    return j->memory.tenant;
}
uint64_t job_retention_ms(const struct job *j)
{
    return atomic_load(&j->retention_ms);
}

bool job_source_is_compacted(const struct job *j)
{
    return atomic_load(&j->source_is_compacted);
}

int64_t job_get_only_source_shard(const struct job *j)
{
    return atomic_load(&j->only_source_shard) - 1;
}

bool job_source_never_expires(const struct job *j)
{
    return atomic_load(&j->source_never_expires);
}

unsigned job_get_cluster_level(const struct job *j)
{
    return atomic_load(&j->feature_level);
}

void job_restart(struct job *j)
{
    atomic_store(&j->restart, true);
}

void job_fail(struct job *j, const char *err)
{
    pthread_mutex_lock(&j->lock);
    err_set(j->err, "%s", err);
    atomic_store(&j->failed, true);
    pthread_mutex_unlock(&j->lock);
}

void job_fail_for_capacity(struct job *j, uint32_t demand, const char *err)
{
    atomic_store(&j->unmet_demand, demand);
    job_fail(j, err);
}

void job_stop(struct job *j)
{
    atomic_store(&j->stop, true);
}

bool job_is_failing(const struct job *j, uint64_t now_ms)
{
    uint64_t heartbeat_ms = atomic_load(&j->heartbeat_ms);
    return atomic_load(&j->unhealthy) || (heartbeat_ms != 0 && now_ms > heartbeat_ms + HEALTHY_MS);
}

/* Reports the state of the job as a whole: stuck because of `err`, or running if `err` is NULL. */
static void report_job_state(struct job *j, const char *err)
{
    static const uint8_t none[16];
    Sluice__JobState state = SLUICE__JOB_STATE__INIT;
    state.state = err != NULL ? SLUICE__JOB_STATE__STATE__STUCK : SLUICE__JOB_STATE__STATE__RUNNING;
    state.reason = (char *)(uintptr_t)(err != NULL ? err : "");
    state.since_ms = state.told_ms = job_cluster_ms(j);
    job_report_shard_state(j, none, UINT32_MAX, &state);
}

/* Fetches the job's definition and connections from the cluster. Returns NULL and sets *code and
 * `err` on failure. */
static Sluice__JobTaskReply *fetch_task(struct job *j, int *code, char err[ERR_MAX])
{
    Sluice__JobTask m = SLUICE__JOB_TASK__INIT;
    m.kind = j->kind->kind;
    m.name = j->name;
    m.account = j->account;
    m.features = JOB_WORKER_LEVEL;
    struct job_reply reply;
    *code = job_request(j, FRAME_JOB_TASK, &m.base, NULL, &reply);
    if (*code != 0) {
        const char *message = reply.reason;
        err_set(err, "%s", message[0] != '\0' ? message : sluice_error_text(*code));
        return NULL;
    }
    Sluice__JobTaskReply *task = (Sluice__JobTaskReply *)reply.message;
    if (task->feature_level > atomic_load(&j->feature_level)) {
        atomic_store(&j->feature_level, task->feature_level);
    }
    if (task->region[0] == '\0') {
        /* older nodes send no region; protobuf's empty default string needs no free() */
        task->region = xstrdup("us-east-1");
    }
    return task;
}

/* A mapping discards failed records of this age, which compaction may not have removed yet. */
static uint64_t source_retention_ms(const struct job *j, const Sluice__StreamReply *r)
{
    return j->kind->kind == SLUICE__JOB_KIND__MAPPING
               ? retention_period_ms(r->stream->retention_ms, r->stream->retention_hours)
               : compaction_readable_ms(r);
}

static int64_t find_only_open_shard(const Sluice__StreamInfo *stream)
{
    for (size_t i = 0; stream->shard_count == 1 && i < stream->n_shards; i++) {
        if (stream->shards[i]->open) {
            return stream->shards[i]->shard;
        }
    }
    return stream->shard_count > 1 ? JOB_SHARDS_SEVERAL : JOB_SHARDS_UNKNOWN;
}

/* Checks that `stream` exists and can be described, and lowers *retention_ms (0: unset) to its
 * retention. Returns 0, or an error code with a message in `err`. */
static int check_source_stream(struct job *j, const char *stream, uint64_t *retention_ms,
                               bool *expires, char err[ERR_MAX])
{
    Sluice__StreamDescribe m = SLUICE__STREAM_DESCRIBE__INIT;
    m.name = (char *)(uintptr_t)stream;
    struct job_reply reply;
    int code = job_request(j, FRAME_STREAM_DESCRIBE, &m.base, NULL, &reply);
    if (code == 0) {
        const Sluice__StreamReply *r = (const Sluice__StreamReply *)reply.message;
        uint64_t ms = r->stream != NULL ? source_retention_ms(j, r) : 0;
        if (r->stream != NULL) {
            atomic_store(&j->source_is_compacted, compaction_leaves_gaps(r));
            *expires |= !compaction_never_expires(r);
            atomic_store(&j->only_source_shard, 1 + find_only_open_shard(r->stream));
        }
        *retention_ms = *retention_ms == 0 ? ms : min_u64(*retention_ms, ms);
        protobuf_c_message_free_unpacked(reply.message, NULL);
        return 0;
    }
    const char *message = reply.reason;
    err_set(err, "stream '%.100s': %.140s", stream,
            code == SLUICE_E_NOT_FOUND ? "it does not exist"
            : message[0] != '\0'       ? message
                                       : sluice_error_text(code));
    return code;
}

/* Refreshes the source streams' retention. Marks the job as stuck if a stream is missing or access
 * is denied. *last_code is the last code that was reported. */
static void check_source_streams(struct job *j, const Sluice__JobInfo *job, int *last_code)
{
    size_t n = job->query != NULL ? job->query->n_inputs : job->stream[0] != '\0';
    uint64_t retention_ms = 0;
    char err[ERR_MAX];
    int code = 0;
    bool expires = false;
    for (size_t i = 0; i < n && code == 0; i++) {
        const char *stream = job->query != NULL ? job->query->inputs[i]->stream : job->stream;
        code = check_source_stream(j, stream, &retention_ms, &expires, err);
    }
    if (n > 0 && code == 0) {
        atomic_store(&j->source_never_expires, !expires);
    }
    if (retention_ms != 0) {
        atomic_store(&j->retention_ms, retention_ms);
    }
    if (n == 0 || (code != *last_code &&
                   (code == 0 || code == SLUICE_E_NOT_FOUND || code == SLUICE_E_DENIED))) {
        report_job_state(j, code == 0 ? NULL : err);
        *last_code = code;
        if (code != 0) {
            job_log(j, "waiting: %s", err);
        }
    }
}

/* A delivery must know before its first batch whether its source is compacted. A failure is left to
 * check_source_streams(). */
static void check_compaction(struct job *j, const Sluice__JobInfo *job)
{
    uint64_t retention_ms = 0;
    char ignored[ERR_MAX];
    bool expires = false;
    if (job->delivery != NULL && job->stream[0] != '\0' &&
        check_source_stream(j, job->stream, &retention_ms, &expires, ignored) == 0) {
        atomic_store(&j->source_never_expires, !expires);
    }
}

/* Frees a task, after erasing the secrets of its connections. */
static void task_free(Sluice__JobTaskReply *task)
{
    for (size_t i = 0; i < task->n_connections; i++) {
        explicit_bzero(task->connections[i]->secret, strlen(task->connections[i]->secret));
    }
    job_credentials_free(task->access);
    task->access = NULL;
    protobuf_c_message_free_unpacked(&task->base, NULL);
}

static void adopt_credentials(struct job *j, const Sluice__JobTaskReply *task)
{
    bool expire = task->access != NULL && task->access->credentials != NULL;
    job_credentials_set(j, task->access);
    j->run->renew_ms = expire ? worker_now_ms() + JOB_CREDENTIALS_RENEW_MS : UINT64_MAX;
}

/* A later version may have another role, which the code of this version must not get. */
static bool is_same_version(const Sluice__JobInfo *a, const Sluice__JobInfo *b)
{
    return a->version == b->version && a->created_ms == b->created_ms;
}

static bool same_connections(const Sluice__JobTaskReply *a, const Sluice__JobTaskReply *b)
{
    bool same = a->n_connections == b->n_connections;
    for (size_t i = 0; same && i < a->n_connections; i++) {
        const Sluice__Connection *x = a->connections[i], *y = b->connections[i];
        same = strcmp(x->name, y->name) == 0 && x->created_ms == y->created_ms &&
               x->updated_ms == y->updated_ms && strcmp(x->address, y->address) == 0;
    }
    return same;
}

/* Returns true if one of the job's connections was changed, which does not change the job's
 * version, or if the job has lost something that it needs, such as the permission to call a
 * function. */
static bool dependencies_changed(struct job *j, const Sluice__JobTaskReply *task)
{
    char err[ERR_MAX];
    int code;
    Sluice__JobTaskReply *current = fetch_task(j, &code, err);
    bool changed = current != NULL ? !same_connections(task, current)
                                   : code == SLUICE_E_DENIED || code == SLUICE_E_NOT_FOUND ||
                                         code == SLUICE_E_REFUSED;
    if (current != NULL) {
        if (is_same_version(task->job, current->job)) {
            adopt_credentials(j, current);
        }
        task_free(current);
    }
    return changed;
}

/* Logs the warning of each connection once. Older nodes send none, so the worker derives it. */
static void log_connection_warnings(struct job *j, const Sluice__JobTaskReply *task)
{
    for (size_t i = 0; i < task->n_connections; i++) {
        const Sluice__Connection *c = task->connections[i];
        char warning[CONNECTION_WARNING_MAX];
        bool first = !ARRAY_HAS(task->connections, i, ->name, c->name);
        if (first && connection_format_warning(c, c->secret[0] != '\0', warning)) {
            job_log(j, "warning: %s", warning);
        }
    }
}

/* ---- steps ---- */

static void job_enter_phase(struct job_run *r, enum job_phase phase, uint64_t delay_ms)
{
    r->phase = phase;
    r->phase_ms = worker_now_ms();
    r->not_before_ms = r->phase_ms + delay_ms;
}

/* Saves the final state and releases the run's resources. `failure` is NULL after a clean stop. */
static void job_end_run(struct job *j, const char *failure)
{
    struct job_run *r = j->run;
    job_outage_expire(j, true);
    if (failure != NULL) {
        atomic_store(&j->unhealthy, true);
        report_job_state(j, failure);
    }
    if (failure != NULL && strcmp(failure, r->logged) != 0) {
        job_log(j, "not running: %s", failure);
        snprintf(r->logged, sizeof r->logged, "%s", failure);
    }
    if (j->handle != NULL) {
        job_events_stop(j);
        job_metrics_send(j);
        job_items_save(j, true);
        job_disconnect(j);
    }
    if (r->running != NULL) {
        j->kind->close(r->running);
        r->running = NULL;
    }
    job_versions_free(j);
    job_credentials_set(j, NULL);
    if (r->task != NULL) {
        task_free(r->task);
        r->task = NULL;
    }
    atomic_store(&j->failed, false);
    r->pause_ms = worker_now_ms() - r->started_ms > RESTART_MAX_MS ? RESTART_MIN_MS : r->pause_ms;
    job_enter_phase(r, JOB_WAITING, failure != NULL ? r->pause_ms : 0);
    if (!atomic_exchange(&j->restart, false)) {
        r->pause_ms = backoff_next(RESTART_MIN_MS, RESTART_MAX_MS, r->pause_ms);
    }
    if (atomic_load(&j->unmet_demand) != 0) {
        r->capacity_pause_ms =
            backoff_next(RESTART_MAX_MS, CAPACITY_RESTART_MAX_MS, r->capacity_pause_ms);
        r->not_before_ms = r->phase_ms + r->capacity_pause_ms;
    }
}

/* Returns false if the fetched version must not start: the node that replied is behind, or the
 * scheduler has stopped the job meanwhile. */
static bool job_adopt_version(struct job *j, uint64_t version)
{
    pthread_mutex_lock(&j->worker->lock);
    bool adopted = version >= j->version && !atomic_load(&j->stop);
    if (adopted && version > j->version) {
        j->version = version;
        j->run->pause_ms = RESTART_MIN_MS;
    }
    pthread_mutex_unlock(&j->worker->lock);
    return adopted;
}

static void job_step_start(struct job *j)
{
    struct job_run *r = j->run;
    char err[ERR_MAX] = "";
    r->started_ms = worker_now_ms();
    atomic_store(&j->retry_demand_until_ms, r->started_ms + RETRY_DEMAND_MS);
    atomic_store(&j->retry_demand, atomic_load(&j->unmet_demand));
    atomic_store(&j->unmet_demand, 0);
    r->changes = atomic_load(&j->worker->changes);
    int code = job_connect(j);
    if (code != 0) {
        job_end_run(j, sluice_error_text(code));
        return;
    }
    job_events_start(j);
    r->task = fetch_task(j, &code, err);
    if (r->task != NULL && !job_adopt_version(j, r->task->job->version)) {
        job_end_run(j, NULL);
        job_enter_phase(r, JOB_WAITING, STALE_RETRY_MS);
        return;
    }
    if (r->task != NULL && r->task->job->delivery != NULL && !job_versions_load(j, r->task->job)) {
        err_set(err, "cannot save its configuration with its checkpoints");
    } else if (r->task != NULL) {
        adopt_credentials(j, r->task);
        check_compaction(j, r->task->job);
        r->running = j->kind->start(j, r->task, err);
    }
    if (r->running == NULL) {
        job_end_run(j, atomic_load(&j->restart) ? NULL : err);
        return;
    }
    job_log(j, "started with configuration version %llu",
            (unsigned long long)r->task->job->version);
    log_connection_warnings(j, r->task);
    job_enter_phase(r, JOB_RUNNING, 0);
    r->task_ms = r->trim_ms = r->idle_ms = r->source_ms = r->saved_ms = r->phase_ms;
    r->source = -1;
    check_source_streams(j, r->task->job, &r->source);
}

static void job_step_stop(struct job *j)
{
    struct job_run *r = j->run;
    if (r->phase == JOB_RUNNING) {
        job_enter_phase(r, JOB_STOPPING, JOB_CANCEL_MS);
        if (j->kind->stop != NULL) {
            j->kind->stop(r->running);
        }
    }
    if (j->kind->overlaps && atomic_load(&j->stop) && !atomic_load(&j->superseded)) {
        job_items_save(j, true); /* the next version continues these counts */
        atomic_store(&j->superseded, true);
    } else if (worker_now_ms() >= r->not_before_ms && job_items_are_due(j)) {
        job_items_save(j, false); /* a call that is still running may log for minutes */
        r->not_before_ms = worker_now_ms() + HOUSEKEEPING_MS;
    }
    if (j->kind->cancel != NULL && worker_now_ms() - r->phase_ms >= JOB_CANCEL_MS) {
        j->kind->cancel(r->running);
    }
    if (!job_end_consumer(j) || (j->kind->drain != NULL && !j->kind->drain(r->running))) {
        return;
    }
    char err[sizeof j->err];
    pthread_mutex_lock(&j->lock);
    memcpy(err, j->err, sizeof err);
    pthread_mutex_unlock(&j->lock);
    job_end_run(j, atomic_load(&j->failed) && !atomic_load(&j->stop) ? err : NULL);
}

static bool job_task_is_stale(const struct job *j, uint64_t now_ms)
{
    const struct job_run *r = j->run;
    if (atomic_load(&j->feature_level) < JOB_WORKER_LEVEL &&
        now_ms >= r->task_ms + UPGRADE_CHECK_MS) {
        return true;
    }
    bool outdated = r->changes != atomic_load(&j->worker->changes) || now_ms >= r->renew_ms;
    return outdated && now_ms >= r->task_ms + TASK_REFETCH_MS;
}

/* Checks the task and the sources, trims the job's own records, and releases idle resources. */
static void job_step_housekeeping(struct job *j)
{
    struct job_run *r = j->run;
    uint64_t now = worker_now_ms();
    if (job_task_is_stale(j, now)) {
        r->changes = atomic_load(&j->worker->changes);
        r->task_ms = now;
        if (dependencies_changed(j, r->task)) {
            job_log(j, "restarting because a connection, a permission or a format changed");
            job_step_stop(j);
            return;
        }
    }
    job_outage_expire(j, false);
    bool stuck = r->source == SLUICE_E_NOT_FOUND || r->source == SLUICE_E_DENIED;
    if (now - r->source_ms >= (stuck ? SOURCE_RECHECK_MS : SOURCE_CHECK_MS)) {
        check_source_streams(j, r->task->job, &r->source);
        r->source_ms = now;
    }
    uint64_t trim_ms = now - r->saved_ms < ACTIVE_TRIM_MS ? JOB_SAVE_MS : IDLE_TRIM_MS;
    trim_ms = r->task->job->draining ? DRAIN_TRIM_MS : trim_ms;
    if (job_has_records(r->task->job) && now - r->trim_ms >= trim_ms) {
        job_trim(j, r->task->job);
        r->trim_ms = now;
    }
    if (now - r->idle_ms >= JOB_IDLE_MS) {
        r->idle_ms = now;
        if (j->kind->release_idle != NULL) {
            j->kind->release_idle(r->running);
        }
    }
    if (job_items_are_due(j)) {
        job_items_save(j, false);
        r->saved_ms = now;
    }
    if (job_metrics_are_due(j, now)) {
        job_metrics_send(j);
    }
    if (now - r->phase_ms >= HEALTHY_MS) {
        atomic_store(&j->unhealthy, false);
    }
    /* A job whose requests time out gets a thread for at most half of the time. */
    uint64_t end = worker_now_ms();
    r->not_before_ms = max_u64(now + HOUSEKEEPING_MS, end + (end - now));
}

bool job_must_stop(const struct job *j)
{
    return atomic_load(&j->stop) || atomic_load(&j->failed) || atomic_load(&j->restart);
}

static void job_run_step(struct thread_task *t)
{
    struct job_run *r = container_of(t, struct job_run, step);
    struct job *j = r->job;
    if (r->phase == JOB_WAITING && !atomic_load(&j->stop)) {
        job_step_start(j);
    } else if (r->phase == JOB_RUNNING && !job_must_stop(j)) {
        job_step_housekeeping(j);
    } else if (r->phase != JOB_WAITING) {
        job_step_stop(j);
    }
    if (r->phase == JOB_WAITING && atomic_load(&j->stop)) {
        worker_log("info", j->application, "stopped");
        r->phase = JOB_ENDED;
    }
    atomic_store(&r->busy, false);
}

static bool job_step_is_due(struct job *j, uint64_t now_ms)
{
    const struct job_run *r = j->run;
    if (r->phase == JOB_STOPPING || job_must_stop(j)) {
        return true;
    }
    return now_ms >= r->not_before_ms &&
           (r->phase == JOB_WAITING || now_ms >= r->idle_ms + JOB_IDLE_MS ||
            job_task_is_stale(j, now_ms) || job_items_are_due(j) || job_metrics_are_due(j, now_ms));
}

bool job_poll(struct job *j, uint64_t now_ms)
{
    struct job_run *r = j->run;
    job_events_poll(j, now_ms);
    if (atomic_load(&r->busy)) {
        return true;
    }
    if (r->phase == JOB_ENDED) {
        return false;
    }
    unsigned workers = job_count_workers(j);
    if (workers > r->workers && r->phase == JOB_WAITING && atomic_load(&j->unmet_demand) != 0) {
        r->not_before_ms = now_ms; /* the new worker can only take its share */
        r->capacity_pause_ms = 0;
        atomic_store(&j->unmet_demand, 0);
    }
    r->workers = workers;
    if (job_step_is_due(j, now_ms)) {
        atomic_store(&r->busy, true);
        thread_pool_submit(j->worker->housekeeping, job_get_tenant(j), &r->step);
    }
    return true;
}

/* ---- opening and closing ---- */

static struct job_loop *job_choose_loop(struct worker *w)
{
    struct job_loop *least = &w->loops[0];
    for (unsigned i = 1; i < w->n_loops; i++) {
        least = w->loops[i].n_jobs < least->n_jobs ? &w->loops[i] : least;
    }
    return least;
}

struct job *job_open(struct worker *w, const struct job_spec *spec)
{
    struct job *j = xcalloc(1, sizeof *j);
    j->worker = w;
    j->kind = spec->kind;
    j->memory = (struct memory){&w->memory, spec->tenant};
    memcpy(j->account, spec->account, sizeof j->account);
    memcpy(j->name, spec->name, sizeof j->name);
    snprintf(j->application, sizeof j->application, "%s:%s", j->kind->noun, j->name);
    snprintf(j->task, sizeof j->task, "%s/%s", j->kind->noun, j->name);
    memcpy(j->id, spec->id, sizeof j->id);
    j->version = j->listed_version = spec->version;
    j->map_version = w->catalog.newest_map_version;
    j->shared_connections = w->catalog.shared_connections;
    j->client = w->client;
    j->client.account = j->client.job_account = j->account;
    j->client.job = j->task;
    j->loop = job_choose_loop(w);
    j->loop->n_jobs++;
    STAILQ_INIT(&j->queued_tasks);
    pthread_mutex_init(&j->lock, NULL);
    job_items_open(j);
    job_events_open(j);
    job_metrics_open(j);
    j->run = xcalloc(1, sizeof *j->run);
    j->run->step.run = job_run_step;
    j->run->job = j;
    j->run->pause_ms = RESTART_MIN_MS;
    return j;
}

void job_close(struct job *j)
{
    j->loop->n_jobs--;
    job_events_close(j);
    job_metrics_close(j);
    job_items_close(j);
    pthread_mutex_destroy(&j->lock);
    free(j->run);
    free(j);
}
