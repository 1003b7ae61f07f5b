/* All functions of this worker, and their calls. */
#include <errno.h>
#include <stdlib.h>
#include <sys/random.h>
#include <time.h>

#include "client/worker/functions/function.h"
#include "proto/base.h"
#include "proto/md5.h"
#include "proto/util/err.h"

enum {
    LOOK_MS = 200,
    SHOWN = 300 /* of an error, in the log */
};
#define CODES_BYTES (4ull << 30)

/* A worker has one set of functions, which whoever calls one finds here. */
static struct {
    pthread_mutex_t lock;
    pthread_cond_t changed;
    LIST_HEAD(, function) list;
    struct functions all;
} the = {.lock = PTHREAD_MUTEX_INITIALIZER, .changed = PTHREAD_COND_INITIALIZER};

static uint64_t now_ms(void)
{
    struct timespec t;
    clock_gettime(CLOCK_MONOTONIC, &t);
    return (uint64_t)t.tv_sec * 1000 + (uint64_t)t.tv_nsec / 1000000;
}

/* Under the lock: until something changes, or for a moment. */
static void wait_a_moment(void)
{
    struct timespec t;
    clock_gettime(CLOCK_REALTIME, &t);
    t.tv_nsec += LOOK_MS * 1000000;
    t.tv_sec += t.tv_nsec / 1000000000;
    t.tv_nsec %= 1000000000;
    pthread_cond_timedwait(&the.changed, &the.lock, &t);
}

void functions_open(const struct functions_options *o)
{
    the.all.o = o;
    runners_open(&the.all.pool, o->memory_kib, o->idle_ms);
}

bool functions_are_enabled(void)
{
    return !the.all.o->off;
}

void functions_close(void)
{
    runners_close(&the.all.pool);
    if (the.all.codes != NULL) {
        codes_close(the.all.codes);
        the.all.codes = NULL;
    }
}

/* ---- calls --------------------------------------------------------------------------------------------------- */

static struct function *find(const struct function_call *c)
{
    struct function *f;
    LIST_FOREACH(f, &the.list, others)
    {
        if (strcmp(f->name, c->name) == 0 && strcmp(f->account, c->account) == 0) {
            return f->updated_ms >= c->updated_ms ? f : NULL;
        }
    }
    return NULL;
}

/* One that changes is away for a moment, and this worker may not know yet that it has changed. */
static struct function *enter(const struct function_call *c)
{
    uint64_t until = now_ms() + c->wait_ms;
    pthread_mutex_lock(&the.lock);
    struct function *f;
    while ((f = find(c)) == NULL && now_ms() < until &&
           (c->cancelled == NULL || !c->cancelled(c->user))) {
        wait_a_moment();
    }
    if (f != NULL) {
        f->callers++;
    }
    pthread_mutex_unlock(&the.lock);
    return f;
}

static void leave(struct function *f)
{
    pthread_mutex_lock(&the.lock);
    f->callers--;
    f->used = true;
    pthread_cond_broadcast(&the.changed);
    pthread_mutex_unlock(&the.lock);
}

static void make_id(char id[37])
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

struct caller {
    const struct function_call *c;
    struct function *f;
};

static bool is_cancelled(void *user)
{
    const struct caller *w = user;
    return atomic_load(&w->f->ended) || (w->c->cancelled != NULL && w->c->cancelled(w->c->user));
}

/* Each worker has a row of its own in the function's state, as if it were a stream. */
static void count(struct function *f, bool failed)
{
    uint8_t row[16];
    Sluice__JobState state = SLUICE__JOB_STATE__INIT;
    const char *worker = job_worker(f->job);
    md5(worker, strlen(worker), row);
    pthread_mutex_lock(&the.lock);
    state.records_in = ++f->calls;
    state.records_failed = f->failed += failed;
    state.state = SLUICE__JOB_STATE__STATE__RUNNING;
    state.since_ms = f->since_ms;
    job_tell(f->job, row, 0, &state);
    pthread_mutex_unlock(&the.lock);
}

/* Lambda has a line for each call. Here those that went well are not told: there are many. */
static void report(struct function *f, const char *id, uint64_t ms, const struct function_answer *a)
{
    if (a->outcome == FUNCTION_AWAY) {
        job_log(f->job, "not called: %s", a->why);
        return;
    }
    if (a->outcome == FUNCTION_FAILED) {
        job_log(f->job, "call %s failed after %llu ms, %llu MiB at most: %.*s", id,
                (unsigned long long)ms, (unsigned long long)(a->memory_kib + 1023) >> 10, SHOWN,
                a->payload != NULL ? (const char *)a->payload : "");
    }
    count(f, a->outcome == FUNCTION_FAILED);
}

void function_call(const struct function_call *c, struct function_answer *out)
{
    *out = (struct function_answer){.outcome = FUNCTION_AWAY};
    struct function *f = enter(c);
    if (f == NULL) {
        err_set(out->why, "no function '%.64s' runs on this worker", c->name);
        return;
    }
    char id[37];
    make_id(id);
    struct caller caller = {c, f};
    struct function_call own = *c;
    own.cancelled = is_cancelled;
    own.user = &caller;
    uint64_t began = now_ms();
    if (f->http != NULL) {
        http_function_call(f->http, &own, f->timeout_ms, out);
    } else {
        function_run(f, &the.all, &own, id, out);
    }
    out->version = f->version;
    report(f, id, now_ms() - began, out);
    leave(f);
}

void function_answer_free(struct function_answer *a)
{
    free(a->payload);
    a->payload = NULL;
}

/* ---- the kind of job -------------------------------------------------------------------------------------------- */

/* With the first function, so that a worker without any needs no folder. */
static void open_codes(void)
{
    if (the.all.codes == NULL) {
        the.all.codes = codes_open(the.all.o->folder, CODES_BYTES, the.all.why);
    }
}

static void *start(struct job *j, const Sluice__JobTaskReply *task, char why[ERR_MAX])
{
    if (the.all.o->off) {
        err_set(why, "this worker runs no functions: its setting 'functions' is off");
        return NULL;
    }
    struct function *f = xcalloc(1, sizeof *f);
    f->job = j;
    f->since_ms = (uint64_t)time(NULL) * 1000;
    if (function_open(f, &the.all, task, why) != 0) {
        free(f);
        return NULL;
    }
    pthread_mutex_lock(&the.lock);
    open_codes();
    LIST_INSERT_HEAD(&the.list, f, others);
    pthread_cond_broadcast(&the.changed);
    pthread_mutex_unlock(&the.lock);
    return f;
}

static void function_job_release_idle(void *running)
{
    struct function *f = running;
    pthread_mutex_lock(&the.lock);
    bool idle = !f->used;
    f->used = false;
    pthread_mutex_unlock(&the.lock);
    if (idle) {
        http_function_close_idle(f->http);
    }
}

static void function_job_stop(void *running)
{
    struct function *f = running;
    pthread_mutex_lock(&the.lock);
    LIST_REMOVE(f, others);
    pthread_mutex_unlock(&the.lock);
}

static void function_job_cancel(void *running)
{
    atomic_store(&((struct function *)running)->ended, true);
}

static bool function_job_drain(void *running)
{
    const struct function *f = running;
    pthread_mutex_lock(&the.lock);
    bool drained = f->callers == 0;
    pthread_mutex_unlock(&the.lock);
    return drained;
}

static void function_job_close(void *running)
{
    function_close(running, &the.all);
    free(running);
}

const struct job_kind job_functions = {.kind = SLUICE__JOB_KIND__FUNCTION,
                                       .noun = "function",
                                       .start = start,
                                       .release_idle = function_job_release_idle,
                                       .stop = function_job_stop,
                                       .cancel = function_job_cancel,
                                       .drain = function_job_drain,
                                       .close = function_job_close};
