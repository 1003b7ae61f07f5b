/* A pool of threads that grows on demand; see thread_pool.h. */
#include "client/worker/thread_pool.h"

#include <pthread.h>
#include <stdlib.h>
#include <time.h>

#include "proto/base.h"

enum {
    STEP_THREADS = 8, /* start without delay; and are added in each interval of a stalled queue */
    STALL_MS = 10,
    IDLE_S = 5
};

/* The most recently idle thread gets the next task, so that surplus threads time out. */
struct idle_thread {
    LIST_ENTRY(idle_thread) others;
    pthread_cond_t woken;
    struct thread_task *task;
};

/* Exists while the user has waiting tasks. */
struct user_tasks {
    TAILQ_ENTRY(user_tasks) others;
    struct tenant_key tenant;
    STAILQ_HEAD(, thread_task) tasks;
};

struct thread_pool {
    const char *name;
    pthread_t monitor;
    pthread_mutex_t lock;
    pthread_cond_t changed;         /* wakes the monitor */
    TAILQ_HEAD(, user_tasks) queue; /* in the order of their turns */
    struct atomic_pool busy;
    LIST_HEAD(, idle_thread) idle;
    uint64_t enqueued, dequeued;
    unsigned threads;
    /* The thread that has left last. The next one joins it, so at most one remains to be joined. */
    pthread_t departed;
    bool has_departed, closing;
};

static _Thread_local struct tenant_key current_tenant;

/* Returns the first user whose share admits another task, or NULL. */
static struct user_tasks *pool_find_turn(const struct thread_pool *p)
{
    struct user_tasks *u = TAILQ_FIRST(&p->queue);
    while (u != NULL && !atomic_pool_admits(&p->busy, u->tenant, 1)) {
        u = TAILQ_NEXT(u, others);
    }
    return u;
}

static void pool_enqueue(struct thread_pool *p, struct thread_task *t)
{
    struct user_tasks *u = TAILQ_FIRST(&p->queue);
    while (u != NULL && u->tenant.user != t->tenant.user) {
        u = TAILQ_NEXT(u, others);
    }
    if (u == NULL) {
        u = xmalloc(sizeof *u);
        u->tenant = t->tenant;
        STAILQ_INIT(&u->tasks);
        TAILQ_INSERT_TAIL(&p->queue, u, others);
    }
    STAILQ_INSERT_TAIL(&u->tasks, t, next);
    p->enqueued++;
}

/* Removes the next task and counts it as busy. Returns NULL if none is admitted. */
static struct thread_task *pool_dequeue(struct thread_pool *p)
{
    struct user_tasks *u = pool_find_turn(p);
    if (u == NULL) {
        return NULL;
    }
    struct thread_task *t = STAILQ_FIRST(&u->tasks);
    STAILQ_REMOVE_HEAD(&u->tasks, next);
    TAILQ_REMOVE(&p->queue, u, others);
    if (STAILQ_EMPTY(&u->tasks)) {
        free(u);
    } else {
        TAILQ_INSERT_TAIL(&p->queue, u, others);
    }
    p->dequeued++;
    atomic_pool_take(&p->busy, t->tenant, 1);
    return t;
}

static void pool_wake_idle(struct thread_pool *p)
{
    struct idle_thread *idle;
    while ((idle = LIST_FIRST(&p->idle)) != NULL && (idle->task = pool_dequeue(p)) != NULL) {
        LIST_REMOVE(idle, others);
        pthread_cond_signal(&idle->woken);
    }
}

/* Returns the next task, or NULL if the thread is to exit. Called with the lock held. */
static struct thread_task *pool_await_task(struct thread_pool *p)
{
    struct idle_thread self = {.task = pool_dequeue(p)};
    if (self.task != NULL) {
        return self.task;
    }
    struct timespec until;
    clock_gettime(CLOCK_MONOTONIC, &until);
    until.tv_sec += IDLE_S;
    pthread_cond_init(&self.woken, NULL);
    LIST_INSERT_HEAD(&p->idle, &self, others);
    while (self.task == NULL && !p->closing &&
           pthread_cond_clockwait(&self.woken, &p->lock, CLOCK_MONOTONIC, &until) == 0) {
    }
    if (self.task == NULL) {
        LIST_REMOVE(&self, others);
    }
    pthread_cond_destroy(&self.woken);
    return self.task;
}

static void *pool_run_thread(void *arg)
{
    struct thread_pool *p = arg;
    pthread_setname_np(pthread_self(), p->name);
    pthread_mutex_lock(&p->lock);
    for (struct thread_task *t; (t = pool_await_task(p)) != NULL;) {
        pthread_mutex_unlock(&p->lock);
        current_tenant = t->tenant;
        t->run(t);
        pthread_mutex_lock(&p->lock);
        atomic_pool_release(&p->busy, current_tenant, 1);
    }
    pthread_t previous = p->departed;
    bool has_previous = p->has_departed;
    p->departed = pthread_self();
    p->has_departed = true;
    p->threads--;
    pthread_cond_signal(&p->changed);
    pthread_mutex_unlock(&p->lock);
    if (has_previous) {
        pthread_join(previous, NULL);
    }
    return NULL;
}

/* If the system refuses a thread, the queue stalls and the monitor retries. */
static void pool_add_thread(struct thread_pool *p)
{
    pthread_t thread;
    bool allowed = p->threads < p->busy.limit || p->threads == p->busy.used; /* the reserve */
    if (allowed && pool_find_turn(p) != NULL &&
        pthread_create(&thread, NULL, pool_run_thread, p) == 0) {
        p->threads++;
    }
}

/* Adds threads for the tasks that have been queued for a whole interval. */
static void *pool_run_monitor(void *arg)
{
    struct thread_pool *p = arg;
    pthread_mutex_lock(&p->lock);
    while (!p->closing || p->threads > 0 || !TAILQ_EMPTY(&p->queue)) {
        if (TAILQ_EMPTY(&p->queue)) {
            pthread_cond_wait(&p->changed, &p->lock);
            continue;
        }
        uint64_t enqueued = p->enqueued;
        pthread_mutex_unlock(&p->lock);
        nanosleep(&(struct timespec){.tv_nsec = STALL_MS * 1000000L}, NULL);
        pthread_mutex_lock(&p->lock);
        pool_wake_idle(p);
        for (unsigned i = 0; i < STEP_THREADS && p->dequeued + i < enqueued; i++) {
            pool_add_thread(p);
        }
    }
    pthread_mutex_unlock(&p->lock);
    return NULL;
}

struct thread_pool *thread_pool_open(const char *name, unsigned threads_max)
{
    struct thread_pool *p = xcalloc(1, sizeof *p);
    p->name = name;
    p->busy.limit = threads_max;
    TAILQ_INIT(&p->queue);
    LIST_INIT(&p->idle);
    pthread_mutex_init(&p->lock, NULL);
    pthread_cond_init(&p->changed, NULL);
    if (pthread_create(&p->monitor, NULL, pool_run_monitor, p) != 0) {
        memory_exhausted(NULL, sizeof *p);
    }
    return p;
}

void thread_pool_submit(struct thread_pool *p, struct tenant_key tenant, struct thread_task *t)
{
    pthread_mutex_lock(&p->lock);
    t->tenant = tenant;
    p->busy.refusals += !atomic_pool_admits(&p->busy, tenant, 1);
    pool_enqueue(p, t);
    pool_wake_idle(p);
    if (!TAILQ_EMPTY(&p->queue)) {
        if (p->threads < STEP_THREADS) {
            pool_add_thread(p);
        }
        pthread_cond_signal(&p->changed);
    }
    pthread_mutex_unlock(&p->lock);
}

unsigned thread_pool_count_threads(struct thread_pool *p)
{
    pthread_mutex_lock(&p->lock);
    unsigned threads = p->threads;
    pthread_mutex_unlock(&p->lock);
    return threads;
}

const struct atomic_pool *thread_pool_get_busy(const struct thread_pool *p)
{
    return &p->busy;
}

struct tenant_key thread_pool_current_tenant(void)
{
    return current_tenant;
}

void thread_pool_close(struct thread_pool *p)
{
    pthread_mutex_lock(&p->lock);
    p->closing = true;
    struct idle_thread *idle;
    LIST_FOREACH(idle, &p->idle, others)
    {
        pthread_cond_signal(&idle->woken);
    }
    pthread_cond_signal(&p->changed);
    pthread_mutex_unlock(&p->lock);
    pthread_join(p->monitor, NULL);
    if (p->has_departed) { /* its destructors may use libraries that exit() shuts down */
        pthread_join(p->departed, NULL);
    }
    pthread_cond_destroy(&p->changed);
    pthread_mutex_destroy(&p->lock);
    free(p);
}
