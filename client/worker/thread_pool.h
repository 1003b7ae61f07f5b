/* A pool of threads for tasks that may block.
 *
 * The pool grows while queued tasks make no progress, so blocked tasks delay the others only
 * briefly. Threads exit after a few idle seconds. All functions may be called from any thread. */
#ifndef SLUICE_WORKER_THREAD_POOL_H
#define SLUICE_WORKER_THREAD_POOL_H

#include <sys/queue.h>

#include "proto/util/atomic_pool.h"

struct thread_pool;

struct thread_task {
    void (*run)(struct thread_task *t); /* the pool does not touch the task after calling this */
    STAILQ_ENTRY(thread_task) next;
    struct tenant_key tenant; /* set by the pool */
};

/* `name` is a static string. A user's tasks wait in order while the user's share of `threads_max`
 * is busy. Users take turns. */
struct thread_pool *thread_pool_open(const char *name, unsigned threads_max);
void thread_pool_submit(struct thread_pool *p, struct tenant_key tenant, struct thread_task *t);
unsigned thread_pool_count_threads(struct thread_pool *p);
const struct atomic_pool *thread_pool_get_busy(const struct thread_pool *p);
/* Returns the tenant of the task that the calling thread runs, or none outside a pool. */
struct tenant_key thread_pool_current_tenant(void);
/* Waits for all tasks and threads to end. */
void thread_pool_close(struct thread_pool *p);

#endif
