/* pool.h: the warm processes of all functions, and the callers that wait for one.
 *
 * Each process counts with its full memory and /tmp limits against one budget. A caller gets an
 * idle process, starts a new one, or waits; callers are served in FIFO order within the share of
 * the function's user. When the budget is exhausted, idle processes of other functions are evicted,
 * longest idle first. */
#ifndef SLUICE_FUNCTION_POOL_H
#define SLUICE_FUNCTION_POOL_H

#include <pthread.h>
#include <stdbool.h>
#include <stdint.h>
#include <sys/queue.h>

#include "client/worker/functions/functions.h"
#include "client/worker/functions/runner.h"
#include "proto/util/err.h"

TAILQ_HEAD(runners, runner);

struct runner_pool {
    uint64_t max_kib; /* memory budget of all processes */
    uint64_t idle_ms; /* time after which an idle process is evicted */

    pthread_mutex_t lock;
    pthread_cond_t work;  /* wakes the thread that terminates processes */
    pthread_cond_t ended; /* signaled when a process has been terminated */
    TAILQ_HEAD(, pool_wait) waiting;
    /* idle processes, longest idle first; evicted processes that await termination */
    struct runners idle, ending;
    uint64_t used_kib;
    unsigned processes;
    bool stop;
    pthread_t thread;
    struct atomic_pool busy; /* KiB of the processes that callers hold, which cannot be evicted */
};

/* One function's share of the process pool. */
struct pool_share {
    uint64_t need_kib;   /* memory that each process counts with, including its /tmp */
    unsigned max;        /* maximum number of processes; 0: limited only by the budget */
    struct runners idle; /* the function's idle processes, most recently used first */
    unsigned processes;
    unsigned ending;
    bool closed;
    struct tenant_key tenant; /* the function's role or owner */
};

void runner_pool_open(struct runner_pool *p, uint64_t max_kib, uint64_t idle_ms);
void runner_pool_close(struct runner_pool *p); /* all shares must have been closed */

void pool_share_open(struct pool_share *s, uint64_t need_kib, unsigned max);
/* Stops granting the function's processes, and returns when all have been terminated. Those in use
 * finish their calls first. */
void pool_share_close(struct runner_pool *p, struct pool_share *s);

enum pool_grant {
    POOL_PROCESS, /* the caller owns the process `r` until runner_pool_release() */
    /* the caller may start a process, and then calls runner_pool_release() or
     * runner_pool_cancel_start() */
    POOL_START,
    POOL_NONE /* no process is available; `err` has the reason */
};
/* Gets an idle process of the function, or permission to start one. Waits for at most
 * c->wait_ms. */
enum pool_grant runner_pool_acquire(struct runner_pool *p, struct pool_share *s,
                                    const struct function_call *c, struct runner **r,
                                    char err[ERR_MAX]);
/* Returns a process to the pool after a call. A broken process is terminated. */
void runner_pool_release(struct runner_pool *p, struct pool_share *s, struct runner *r);
/* Releases the budget of a POOL_START grant whose process could not be started. */
void runner_pool_cancel_start(struct runner_pool *p, struct pool_share *s);
/* Returns false and fills `err` if even an empty pool has no capacity for one such process. */
bool runner_pool_check_size(const struct runner_pool *p, const struct pool_share *s,
                            char err[ERR_MAX]);

#endif
