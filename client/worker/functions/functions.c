/* functions.c: the registry of this worker's functions, and function_call(). */
#include <stdlib.h>
#include <sys/random.h>
#include <time.h>

#include "client/common/clock.h"
#include "client/worker/functions/function.h"
#include "client/worker/functions/relay.h"
#include "client/worker/job_metrics.h"
#include "client/worker/worker.h"
#include "proto/base.h"
#include "proto/error_reason.h"
#include "proto/job_items.h"
#include "proto/jobs/releases.h"
#include "proto/util/err.h"

enum {
    POLL_MS = 200,
    LOGGED_ERROR_MAX = 300 /* bytes of an error that are written to the log */
};
#define CODE_CACHE_BYTES (4ull << 30)

/* The worker's single registry of running functions, in which callers find them by account and
 * name. */
static struct {
    pthread_mutex_t lock;
    pthread_cond_t changed;
    LIST_HEAD(, function) list;
    struct functions all;
} registry = {.lock = PTHREAD_MUTEX_INITIALIZER, .changed = PTHREAD_COND_INITIALIZER};

/* Waits until the registry changes, for at most POLL_MS. The caller holds the lock. */
static void wait_for_change(void)
{
    struct timespec t;
    clock_gettime(CLOCK_REALTIME, &t);
    t.tv_nsec += POLL_MS * 1000000;
    t.tv_sec += t.tv_nsec / 1000000000;
    t.tv_nsec %= 1000000000;
    pthread_cond_timedwait(&registry.changed, &registry.lock, &t);
}

void functions_open(const struct functions_options *o)
{
    registry.all.o = o;
    runner_pool_open(&registry.all.pool, o->memory_kib, o->idle_ms);
}

bool functions_are_enabled(void)
{
    return !registry.all.o->off;
}

void functions_report_pools(struct pool_totals *to)
{
    atomic_pool_report(&registry.all.pool.busy, "function_memory_kib", to);
    atomic_pool_report(relay_get_tunnels(), "function_connections", to);
    pthread_mutex_lock(&registry.lock);
    if (registry.all.codes != NULL) {
        atomic_pool_report(code_cache_get_pinned(registry.all.codes), "function_code", to);
    }
    pthread_mutex_unlock(&registry.lock);
}

void functions_close(void)
{
    runner_pool_close(&registry.all.pool);
    if (registry.all.codes != NULL) {
        code_cache_close(registry.all.codes);
        registry.all.codes = NULL;
    }
}

/* ---- calls ---- */

/* Returns the function's current version, or NULL. The caller holds the lock. */
static struct function *find_by_name(const char *account, const char *name)
{
    struct function *f;
    LIST_FOREACH(f, &registry.list, others)
    {
        if (strcmp(f->name, name) == 0 && strcmp(f->account, account) == 0) {
            return f;
        }
    }
    return NULL;
}

static struct function *find_function(const struct function_call *c)
{
    char name[JOB_NAME_MAX + 1];
    const char *qualifier = release_split_name(c->name, name);
    struct function *f = find_by_name(c->account, name);
    return f != NULL && f->updated_ms >= c->updated_ms && release_exists(f->definition, qualifier)
               ? f
               : NULL;
}

/* Finds the function and registers a caller. Waits up to wait_ms, because a changed function is
 * briefly absent and this worker may not have seen the change yet. Returns NULL if it does not
 * appear. */
static struct function *acquire_function(const struct function_call *c)
{
    uint64_t until = clock_monotonic_ms() + c->wait_ms;
    pthread_mutex_lock(&registry.lock);
    struct function *f;
    while ((f = find_function(c)) == NULL && clock_monotonic_ms() < until &&
           !function_call_is_withdrawn(c)) {
        wait_for_change();
    }
    if (f != NULL) {
        f->callers++;
    }
    pthread_mutex_unlock(&registry.lock);
    return f;
}

static void release_function(struct function *f)
{
    pthread_mutex_lock(&registry.lock);
    f->callers--;
    f->used = true;
    pthread_cond_broadcast(&registry.changed);
    pthread_mutex_unlock(&registry.lock);
}

static void make_request_id(char id[37])
{
    uint8_t b[16];
    if (getrandom(b, sizeof b, 0) != sizeof b) {
        memory_exhausted(NULL, sizeof b);
    }
    b[6] = (b[6] & 0x0f) | 0x40;
    b[8] = (b[8] & 0x3f) | 0x80;
    char *p = id;
    for (int i = 0; i < 16; i++) {
        p = hex_write(p, &b[i], 1);
        if (i == 3 || i == 5 || i == 7 || i == 9) {
            *p++ = '-';
        }
    }
    *p = '\0';
}

/* Counts a call in the function's job status. Only the current version writes that report, so it
 * also counts the calls that outlast an earlier version. */
static void count_call(struct function *f, const struct function_result *r)
{
    pthread_mutex_lock(&registry.lock);
    struct function *current = find_by_name(f->account, f->name);
    function_health_add_call(current != NULL ? current : f, r);
    pthread_mutex_unlock(&registry.lock);
}

/* Logs a call if it failed. Unlike Lambda, does not log successful calls, since there are too
 * many. */
static void report_call(struct function *f, const char *id, uint64_t ms,
                        const struct function_result *a)
{
    if (a->outcome == FUNCTION_UNAVAILABLE) {
        job_log(f->job, "not called: %s", a->err);
        return;
    }
    if (a->outcome == FUNCTION_INTERRUPTED) {
        job_log(f->job, "call %s was interrupted after %llu ms: %s", id, (unsigned long long)ms,
                a->err);
        return;
    }
    if (a->outcome == FUNCTION_FAILED) {
        job_log_private(f->job, "call %s failed after %llu ms, peak memory %llu MiB: %.*s", id,
                        (unsigned long long)ms, (unsigned long long)(a->memory_kib + 1023) >> 10,
                        LOGGED_ERROR_MAX, a->payload != NULL ? (const char *)a->payload : "");
    }
}

/* Adds a call to the metrics of AWS/Lambda. */
static void measure_call(struct job *j, const struct function_call *c,
                         const struct function_result *r)
{
    const char *colon = strchr(c->name, ':'), *qualifier = colon != NULL ? colon + 1 : "";
    bool finished = r->outcome == FUNCTION_RETURNED || r->outcome == FUNCTION_FAILED;
    if (finished || r->throttled) {
        job_metrics_add(j, JOB_METER_THROTTLES, qualifier, r->throttled);
    }
    if (finished) {
        job_metrics_add(j, JOB_METER_INVOCATIONS, qualifier, 1);
        job_metrics_add(j, JOB_METER_ERRORS, qualifier, r->outcome == FUNCTION_FAILED);
        job_metrics_add(j, JOB_METER_DURATION, qualifier, r->duration_ms);
    }
    if (r->concurrent > 0) {
        job_metrics_add(j, JOB_METER_CONCURRENT, qualifier, r->concurrent);
    }
    if (c->arrival_ms != 0) {
        uint64_t began_ms = worker_wall_ms() - (uint64_t)r->duration_ms;
        job_metrics_add(j, JOB_METER_ITERATOR_AGE, qualifier,
                        (double)(max_u64(began_ms, c->arrival_ms) - c->arrival_ms));
    }
}

static void run_call(struct function *f, const struct function_call *c, struct function_result *out)
{
    char id[37];
    make_request_id(id);
    uint64_t began = clock_monotonic_ms();
    struct function *version = function_select_version(f, c->name);
    if (version == NULL) {
        err_set(out->err, "the version that %s refers to does not exist", c->name);
    } else if (f->http != NULL) {
        http_function_call(f->http, c, f->timeout_ms, out);
        out->duration_ms = (double)(clock_monotonic_ms() - began);
    } else {
        function_run(version, &registry.all, c, id, out);
        out->published = version->published;
    }
    out->version = f->version;
    report_call(f, id, clock_monotonic_ms() - began, out);
    if (out->outcome != FUNCTION_UNAVAILABLE || !function_call_is_withdrawn(c)) {
        count_call(f, out);
    }
    measure_call(f->job, c, out);
}

void function_call(const struct function_call *c, struct function_result *out)
{
    *out = (struct function_result){.outcome = FUNCTION_UNAVAILABLE};
    struct function *f = acquire_function(c);
    if (f != NULL) {
        run_call(f, c, out);
        release_function(f);
    } else {
        err_set(out->err, "no function '%.64s' runs on this worker", c->name);
    }
    if (out->outcome == FUNCTION_UNAVAILABLE && function_call_is_withdrawn(c)) {
        out->outcome = FUNCTION_INTERRUPTED;
    }
}

void function_result_free(struct function_result *a)
{
    free(a->payload);
    a->payload = NULL;
}

/* ---- the job kind ---- */

/* Opens the code cache when the first function starts, so that a worker without functions needs no
 * directory. */
static void open_code_cache(void)
{
    if (registry.all.codes == NULL) {
        registry.all.codes =
            code_cache_open(registry.all.o->folder, CODE_CACHE_BYTES, registry.all.err);
    }
}

static void *function_job_start(struct job *j, const Sluice__JobTaskReply *task, char err[ERR_MAX])
{
    if (registry.all.o->off) {
        err_set(err, JOB_FUNCTIONS_OFF);
        return NULL;
    }
    struct function *f = xcalloc(1, sizeof *f);
    f->job = j;
    if (function_open(f, &registry.all, task, err) != 0) {
        free(f);
        return NULL;
    }
    pthread_mutex_lock(&registry.lock);
    open_code_cache();
    function_health_check(f, &registry.all);
    LIST_INSERT_HEAD(&registry.list, f, others);
    pthread_cond_broadcast(&registry.changed);
    pthread_mutex_unlock(&registry.lock);
    return f;
}

static void function_job_release_idle(void *running)
{
    struct function *f = running;
    pthread_mutex_lock(&registry.lock);
    bool idle = !f->used;
    f->used = false;
    function_health_check(f, &registry.all);
    pthread_mutex_unlock(&registry.lock);
    if (idle) {
        http_function_close_idle(f->http);
    }
}

static void function_job_stop(void *running)
{
    struct function *f = running;
    pthread_mutex_lock(&registry.lock);
    LIST_REMOVE(f, others);
    function_health_clear(f);
    pthread_mutex_unlock(&registry.lock);
}

/* Running calls are never cancelled. The function's timeout limits how long they take. The
 * processes end here, while the job can still store what they printed after their last call. */
static bool function_job_drain(void *running)
{
    struct function *f = running;
    pthread_mutex_lock(&registry.lock);
    bool drained = f->callers == 0;
    pthread_mutex_unlock(&registry.lock);
    if (drained) {
        function_end_processes(f, &registry.all);
    }
    return drained;
}

static void function_job_close(void *running)
{
    function_close(running);
    free(running);
}

const struct job_kind job_functions = {.kind = SLUICE__JOB_KIND__FUNCTION,
                                       .noun = "function",
                                       .overlaps = true,
                                       .start = function_job_start,
                                       .release_idle = function_job_release_idle,
                                       .stop = function_job_stop,
                                       .drain = function_job_drain,
                                       .close = function_job_close};
