/* pool.h: the warm processes of all functions, and who waits for one.
 *
 * A process counts with its whole limits of memory and files, and all of them together have a bound. Who calls a
 * function gets a process that waits, or starts one, or waits himself; everybody in turn. If the bound is
 * reached, processes of other functions that wait are ended, the oldest first. */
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

struct pool {
    uint64_t max_kib; /* of all processes */
    uint64_t idle_ms; /* how long one may wait for work */

    pthread_mutex_t lock;
    pthread_cond_t work;  /* for the thread that ends processes */
    pthread_cond_t ended; /* it has ended one */
    TAILQ_HEAD(, pool_wait) waiting;
    struct runners idle, ending; /* idle: the longest waiting first */
    uint64_t used_kib;
    unsigned processes;
    bool stop;
    pthread_t thread;
};

/* A function's part of it. */
struct pool_share {
    uint64_t need_kib;   /* of each process */
    unsigned max;        /* processes; 0: as many as there is room for */
    struct runners idle; /* the last one used first */
    unsigned processes;
    unsigned ending;
    bool closed;
};

void runners_open(struct pool *p, uint64_t max_kib, uint64_t idle_ms);
void runners_close(struct pool *p); /* all shares are closed */

void share_open(struct pool_share *s, uint64_t need_kib, unsigned max);
/* Nobody gets a process any more. Returns when all are ended, those that are in use after their calls. */
void share_close(struct pool *p, struct pool_share *s);

enum pool_grant {
    POOL_PROCESS, /* `r` is the caller's until runners_return() */
    POOL_START, /* there is room for one more: the caller starts it, then runners_return(), or runners_lost() */
    POOL_NONE /* `why` */
};
/* Waits for c->wait_ms at most. */
enum pool_grant runners_take(struct pool *p, struct pool_share *s, const struct function_call *c,
                             struct runner **r, char why[ERR_MAX]);
/* After a call. One that is broken is ended. */
void runners_return(struct pool *p, struct pool_share *s, struct runner *r);
/* It did not start. */
void runners_lost(struct pool *p, struct pool_share *s);

#endif
