/* store_threads.c: see store_threads.h. */
#include "server/tiering/store/store_threads.h"

#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/queue.h>
#include <time.h>

#include "proto/base.h"

enum {
    THREADS_MAX = 32,
    /* Threads for puts, listings and deletions. The others stay available for gets. */
    BACKGROUND_THREADS_MAX = 16,
    LOOP_BUFFER_MAX = 16 << 20,
    CANCEL_CHECK_MS = 20,
    IDLE_SECONDS = 120
};

enum store_call_state { CALL_QUEUED, CALL_RUNNING, CALL_FINISHED };

struct store_call {
    struct store_threads *store;
    struct object_request work;   /* the backend's copy; a put's `data` belongs to `request` */
    _Atomic uint64_t progress_ms; /* clock_ms() when it last made progress; 0: never */
    /* Used on the loop only. */
    uint64_t deadline_ms;
    bool timed_out;
    TAILQ_ENTRY(store_call) by_deadline;
    /* Protected by the store's lock. */
    struct object_request *request; /* NULL if it completed while the call was still running */
    enum store_call_state state;
    bool abandoned; /* the loop has forgotten the call, so its thread frees it */
    TAILQ_ENTRY(store_call) queue;
};
TAILQ_HEAD(store_call_list, store_call);

struct store_threads {
    struct object_store base;
    struct store_backend *backend;
    struct env *env;
    /* Used on the loop only. */
    uint32_t timeout_ms;
    struct env_timer timer;
    struct store_call_list timed; /* calls in flight that have not timed out, by deadline */
    size_t n_in_flight;
    bool closed;
    /* Protected by the lock. */
    pthread_mutex_t lock;
    pthread_cond_t work_queued;
    struct store_call_list gets, background, finished;
    size_t n_gets, n_background; /* lengths of the first two lists */
    unsigned n_threads, n_running, n_running_background;
    unsigned references; /* the loop until `stopping`, each thread, and a posted `wakeup` */
    bool stopping, posted;
    struct env_msg wakeup;
};

bool store_name_is_valid(const char *name)
{
    static const char allowed[] =
        "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789._-";
    if (strnlen(name, OBJECT_NAME_MAX) == OBJECT_NAME_MAX) {
        return false;
    }
    for (const char *p = name;; p++) {
        size_t n = strspn(p, allowed);
        if (n <= 2 && strspn(p, ".") == n) {
            return false;
        }
        p += n;
        if (*p != '/') {
            return *p == '\0';
        }
    }
}

/* ---- calls and queues ---- */

static void free_call(struct store_call *c)
{
    if (c->work.op != OBJECT_PUT) {
        free(c->work.data);
    }
    free(c->work.expected);
    free(c->work.entries);
    object_request_free(c->request);
    free(c);
}

/* Drops a reference and unlocks. Frees the store if that reference was the last one. */
static void unlock_and_release(struct store_threads *s)
{
    bool last = --s->references == 0;
    pthread_mutex_unlock(&s->lock);
    if (last) {
        s->backend->close(s->backend);
        pthread_cond_destroy(&s->work_queued);
        pthread_mutex_destroy(&s->lock);
        free(s);
    }
}

/* Removes a call that is not running from its list. Called with the lock. */
static void dequeue_call(struct store_threads *s, struct store_call *c)
{
    if (c->state == CALL_FINISHED) {
        TAILQ_REMOVE(&s->finished, c, queue);
    } else if (c->work.op == OBJECT_GET) {
        TAILQ_REMOVE(&s->gets, c, queue);
        s->n_gets--;
    } else {
        TAILQ_REMOVE(&s->background, c, queue);
        s->n_background--;
    }
}

static void on_wakeup(struct env_msg *m);

/* Hands a call to the loop. Called with the lock, which a cancellation needs, too: nothing is
 * therefore posted after the last request was cancelled. */
static void finish_call(struct store_threads *s, struct store_call *c)
{
    c->state = CALL_FINISHED;
    TAILQ_INSERT_TAIL(&s->finished, c, queue);
    if (!s->posted) {
        s->posted = true;
        s->references++;
        env_post(s->env, &s->wakeup, on_wakeup);
    }
}

/* ---- threads ---- */

bool store_call_copy_data(struct store_call *call, size_t offset, void *out, size_t n)
{
    pthread_mutex_lock(&call->store->lock);
    bool wanted = !atomic_load(&call->work.cancelled);
    if (wanted) {
        memcpy(out, call->work.data + offset, n);
    }
    pthread_mutex_unlock(&call->store->lock);
    return wanted;
}

static uint64_t clock_ms(void)
{
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return (uint64_t)now.tv_sec * 1000 + (uint64_t)now.tv_nsec / 1000000;
}

void store_call_note_progress(const atomic_bool *cancelled)
{
    atomic_bool *flag = (atomic_bool *)(uintptr_t)cancelled;
    atomic_store(&container_of(flag, struct store_call, work.cancelled)->progress_ms, clock_ms());
}

bool store_call_back_off(struct store_call *call, uint64_t delay_ms)
{
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now); /* its nanoseconds are random enough for jitter */
    uint64_t left_ms = delay_ms + (uint64_t)now.tv_nsec % (delay_ms + 1);
    while (left_ms > 0 && !atomic_load(&call->work.cancelled)) {
        uint64_t step_ms = min_u64(left_ms, CANCEL_CHECK_MS);
        nanosleep(&(struct timespec){.tv_nsec = (long)step_ms * 1000000}, NULL);
        left_ms -= step_ms;
    }
    return !atomic_load(&call->work.cancelled);
}

/* Returns the next call, or NULL if the thread should exit. Called with the lock. */
static struct store_call *wait_for_call(struct store_threads *s)
{
    struct timespec until;
    clock_gettime(CLOCK_MONOTONIC, &until);
    until.tv_sec += IDLE_SECONDS;
    for (bool idle = false;;) {
        bool background = s->n_background > 0 && s->n_running_background < BACKGROUND_THREADS_MAX;
        struct store_call *c = TAILQ_FIRST(background ? &s->background : &s->gets);
        if (c != NULL || idle || s->stopping) {
            return c;
        }
        idle = pthread_cond_clockwait(&s->work_queued, &s->lock, CLOCK_MONOTONIC, &until) != 0;
    }
}

static void *run_thread(void *arg)
{
    struct store_threads *s = arg;
    pthread_setname_np(pthread_self(), "sluice-store");
    pthread_mutex_lock(&s->lock);
    for (struct store_call *c; (c = wait_for_call(s)) != NULL;) {
        bool background = c->work.op != OBJECT_GET;
        dequeue_call(s, c);
        c->state = CALL_RUNNING;
        s->n_running++;
        s->n_running_background += background;
        pthread_mutex_unlock(&s->lock);
        s->backend->execute(s->backend, c, &c->work);
        pthread_mutex_lock(&s->lock);
        s->n_running--;
        s->n_running_background -= background;
        if (c->abandoned) {
            free_call(c);
        } else {
            finish_call(s, c);
        }
    }
    s->n_threads--;
    unlock_and_release(s);
    return NULL;
}

/* Starts a thread if there is more work than threads. Called with the lock. */
static void start_thread_if_needed(struct store_threads *s)
{
    size_t startable =
        s->n_gets + min_u64(s->n_background, BACKGROUND_THREADS_MAX - s->n_running_background);
    if (s->n_threads == THREADS_MAX || s->n_threads >= s->n_running + startable) {
        return;
    }
    sigset_t all, previous;
    pthread_t thread;
    sigfillset(&all);
    pthread_sigmask(SIG_SETMASK, &all, &previous); /* signals are for the loops */
    if (pthread_create(&thread, NULL, run_thread, s) == 0) {
        pthread_detach(thread);
        s->n_threads++;
        s->references++;
    }
    pthread_sigmask(SIG_SETMASK, &previous, NULL);
}

/* ---- the loop ---- */

/* Ends the loop's use of a closed store once no request is in flight. The store may be freed. */
static void stop_if_unused(struct store_threads *s)
{
    if (!s->closed || s->n_in_flight > 0) {
        return;
    }
    env_timer_close(&s->timer);
    pthread_mutex_lock(&s->lock);
    s->stopping = true;
    pthread_cond_broadcast(&s->work_queued);
    unlock_and_release(s);
}

static void set_timeout_error(const struct store_threads *s, struct object_request *r)
{
    r->status =
        err_code(-EIO, r->error, "the object store did not respond within %u ms", s->timeout_ms);
}

static void complete_request(struct store_threads *s, struct object_request *r)
{
    r->backend = NULL;
    s->n_in_flight--;
    stop_if_unused(s);
    r->done(r);
}

static void complete_finished_call(struct store_threads *s, struct store_call *c)
{
    struct object_request *r = c->request, *work = &c->work;
    if (!c->timed_out) {
        TAILQ_REMOVE(&s->timed, c, by_deadline);
    }
    r->status = work->status;
    err_set(r->error, "%s", work->status != 0 ? work->error : "");
    if (c->timed_out && r->status == -EIO) {
        set_timeout_error(s, r);
    }
    if (r->status == 0 && r->op == OBJECT_GET) {
        free(r->data);
        r->data = work->data;
        r->len = work->len;
        r->identical = work->identical;
        r->expected = work->expected;
        work->data = work->expected = NULL;
    } else if (r->status == 0 && r->op == OBJECT_LIST) {
        free(r->entries);
        r->entries = work->entries;
        r->n_entries = work->n_entries;
        work->entries = NULL;
    }
    c->request = NULL;
    free_call(c);
    complete_request(s, r);
}

/* Takes one call at a time, because a callback may cancel the others. Calls beyond the limit wait
 * for the next turn, so that callbacks which resubmit cannot hold the loop. */
static void on_wakeup(struct env_msg *m)
{
    struct store_threads *s = container_of(m, struct store_threads, wakeup);
    pthread_mutex_lock(&s->lock);
    for (unsigned i = 0; i < THREADS_MAX && !TAILQ_EMPTY(&s->finished); i++) {
        struct store_call *c = TAILQ_FIRST(&s->finished);
        dequeue_call(s, c);
        pthread_mutex_unlock(&s->lock);
        complete_finished_call(s, c);
        pthread_mutex_lock(&s->lock);
    }
    if (!TAILQ_EMPTY(&s->finished)) {
        env_post(s->env, &s->wakeup, on_wakeup);
        pthread_mutex_unlock(&s->lock);
        return;
    }
    s->posted = false;
    unlock_and_release(s);
}

/* Gives a call that has left `timed` a later deadline, if it has made progress recently. */
static bool extend_deadline(struct store_threads *s, struct store_call *c)
{
    uint64_t progress_ms = atomic_load(&c->progress_ms);
    uint64_t idle_ms = clock_ms() - progress_ms;
    if (progress_ms == 0 || idle_ms >= s->timeout_ms) {
        return false;
    }
    c->deadline_ms = env_now_ms(s->env) + s->timeout_ms - idle_ms;
    struct store_call *later;
    TAILQ_FOREACH(later, &s->timed, by_deadline)
    {
        if (later->deadline_ms > c->deadline_ms) {
            TAILQ_INSERT_BEFORE(later, c, by_deadline);
            return true;
        }
    }
    TAILQ_INSERT_TAIL(&s->timed, c, by_deadline);
    return true;
}

/* Times out at most one call, because its callback may free the store. */
static void on_timer(struct env_timer *t)
{
    struct store_threads *s = container_of(t, struct store_threads, timer);
    struct store_call *c = TAILQ_FIRST(&s->timed);
    uint64_t now_ms = env_now_ms(s->env);
    if (c == NULL) {
        return;
    }
    if (c->deadline_ms > now_ms) {
        env_timer_start_ms(t, c->deadline_ms - now_ms);
        return;
    }
    env_timer_start_ms(t, 0);
    TAILQ_REMOVE(&s->timed, c, by_deadline);
    if (extend_deadline(s, c)) {
        return;
    }
    c->timed_out = true;
    struct object_request *abandoned = NULL;
    pthread_mutex_lock(&s->lock);
    atomic_store(&c->work.cancelled, true);
    if (c->state == CALL_QUEUED) {
        dequeue_call(s, c);
        c->work.status = -EIO;
        finish_call(s, c);
    } else if (c->state == CALL_RUNNING &&
               !(c->work.op == OBJECT_PUT && s->backend->interruptible)) {
        abandoned = c->request;
        c->request = NULL;
        c->abandoned = true;
    }
    pthread_mutex_unlock(&s->lock);
    if (abandoned != NULL) {
        set_timeout_error(s, abandoned);
        complete_request(s, abandoned);
    }
}

static bool request_is_valid(const struct object_request *r)
{
    char in_prefix[OBJECT_NAME_MAX + 1];
    switch (r->op) {
    case OBJECT_PUT:
        return store_name_is_valid(r->name) && r->len <= OBJECT_BYTES_MAX;
    case OBJECT_GET:
        return store_name_is_valid(r->name);
    case OBJECT_LIST:
        snprintf(in_prefix, sizeof in_prefix, "%sx", r->name);
        return (store_name_is_valid(r->name) || store_name_is_valid(in_prefix)) &&
               r->len <= OBJECT_LIST_MAX;
    case OBJECT_DELETE:
        for (size_t i = 0; i < r->n_entries; i++) {
            if (!store_name_is_valid(r->entries[i].name)) {
                return false;
            }
        }
        return r->n_entries <= OBJECT_LIST_MAX;
    }
    return false;
}

/* The loop frees what a get returns. If it also allocates that buffer, malloc reuses its pages. The
 * arenas of many threads would return them to the kernel, and fault them in again. */
static void prepare_get(const struct store_threads *s, struct object_request *r,
                        struct object_request *work)
{
    work->expected = r->expected;
    work->expected_len = r->expected_len;
    r->expected = NULL;
    if (s->backend->fills_buffers && work->expected == NULL && work->len <= LOOP_BUFFER_MAX) {
        work->data = xmalloc(work->len + 1);
    }
}

static struct store_call *create_call(struct store_threads *s, struct object_request *r)
{
    struct store_call *c = xcalloc(1, sizeof *c);
    c->store = s;
    c->request = r;
    c->deadline_ms = env_now_ms(s->env) + s->timeout_ms;
    c->work.op = r->op;
    memcpy(c->work.name, r->name, sizeof r->name);
    memcpy(c->work.after, r->after, sizeof r->after);
    c->work.offset = min_u64(r->offset, INT64_MAX / 2); /* still beyond the end of any object */
    c->work.len = min_u64(r->len, OBJECT_BYTES_MAX);
    if (!request_is_valid(r)) {
        c->work.status = err_code(-EIO, c->work.error, "invalid object name or request size");
    } else if (r->op == OBJECT_PUT) {
        c->work.data = r->data;
        c->work.replace = r->replace;
    } else if (r->op == OBJECT_GET) {
        prepare_get(s, r, &c->work);
    } else if (r->op == OBJECT_DELETE && r->n_entries > 0) {
        c->work.n_entries = r->n_entries;
        c->work.entries = xcalloc(r->n_entries, sizeof *r->entries);
        memcpy(c->work.entries, r->entries, r->n_entries * sizeof *r->entries);
    }
    return c;
}

static void submit_request(struct object_store *store, struct object_request *r)
{
    struct store_threads *s = container_of(store, struct store_threads, base);
    struct store_call *c = create_call(s, r);
    r->backend = c;
    if (TAILQ_EMPTY(&s->timed)) {
        env_timer_start_ms(&s->timer, s->timeout_ms);
    }
    TAILQ_INSERT_TAIL(&s->timed, c, by_deadline);
    s->n_in_flight++;
    pthread_mutex_lock(&s->lock);
    if (c->work.status != 0) {
        finish_call(s, c);
    } else {
        bool is_get = r->op == OBJECT_GET;
        TAILQ_INSERT_TAIL(is_get ? &s->gets : &s->background, c, queue);
        s->n_gets += is_get;
        s->n_background += !is_get;
        start_thread_if_needed(s);
        pthread_cond_signal(&s->work_queued);
    }
    if (c->state == CALL_QUEUED && s->n_threads == 0) {
        dequeue_call(s, c);
        c->work.status =
            err_code(-EIO, c->work.error, "cannot start a thread for the object store");
        finish_call(s, c);
    }
    pthread_mutex_unlock(&s->lock);
}

static void cancel_request(struct object_store *store, struct object_request *r)
{
    struct store_threads *s = container_of(store, struct store_threads, base);
    struct store_call *c = r->backend;
    if (!c->timed_out) {
        TAILQ_REMOVE(&s->timed, c, by_deadline);
    }
    pthread_mutex_lock(&s->lock);
    if (c->state == CALL_RUNNING) {
        atomic_store(&c->work.cancelled, true);
        c->abandoned = true;
    } else {
        dequeue_call(s, c);
        free_call(c);
    }
    pthread_mutex_unlock(&s->lock);
    s->n_in_flight--;
    stop_if_unused(s);
}

static void close_store(struct object_store *store)
{
    struct store_threads *s = container_of(store, struct store_threads, base);
    s->closed = true;
    stop_if_unused(s);
}

struct object_store *store_threads_open(struct env *env, struct store_backend *backend,
                                        uint32_t timeout_ms, char err[ERR_MAX])
{
    static const struct object_store_ops ops = {submit_request, cancel_request, close_store};
    struct store_threads *s = xcalloc(1, sizeof *s);
    int code = env_timer_init(env, &s->timer, on_timer);
    if (code != 0) {
        err_set(err, "cannot create a timer for the object store: %s", strerrordesc_np(-code));
        backend->close(backend);
        free(s);
        return NULL;
    }
    s->base.ops = &ops;
    s->backend = backend;
    s->env = env;
    s->timeout_ms = timeout_ms;
    s->references = 1;
    pthread_mutex_init(&s->lock, NULL);
    pthread_cond_init(&s->work_queued, NULL);
    TAILQ_INIT(&s->timed);
    TAILQ_INIT(&s->gets);
    TAILQ_INIT(&s->background);
    TAILQ_INIT(&s->finished);
    return &s->base;
}
