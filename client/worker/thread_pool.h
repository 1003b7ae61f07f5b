/* A pool of threads for tasks that may block.
 *
 * The pool grows while queued tasks make no progress, so blocked tasks delay the others only
 * briefly. Threads exit after a few idle seconds. All functions may be called from any thread. */
#ifndef SLUICE_WORKER_THREAD_POOL_H
#define SLUICE_WORKER_THREAD_POOL_H

#include <sys/queue.h>

struct thread_pool;

struct thread_task {
    void (*run)(struct thread_task *t); /* the pool does not touch the task after calling this */
    STAILQ_ENTRY(thread_task) next;
};

/* `name` is a static string. Tasks wait in order while `threads_max` threads are busy. */
struct thread_pool *thread_pool_open(const char *name, unsigned threads_max);
void thread_pool_submit(struct thread_pool *p, struct thread_task *t);
unsigned thread_pool_count_threads(struct thread_pool *p);
/* Waits for all tasks and threads to end. */
void thread_pool_close(struct thread_pool *p);

#endif
