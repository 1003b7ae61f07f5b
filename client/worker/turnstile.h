/* turnstile.h: a few slots for short work, which waiting users get in turn. One user may hold all
 * of them, because a share of so few would leave CPUs idle. Thread-safe. */
#ifndef SLUICE_WORKER_TURNSTILE_H
#define SLUICE_WORKER_TURNSTILE_H

#include <pthread.h>

#include "proto/util/atomic_pool.h"

struct turnstile {
    pthread_mutex_t lock;
    TAILQ_HEAD(turnstile_waiters, turnstile_waiter) waiting;
    struct atomic_pool pool;
};
#define TURNSTILE_INIT(self, slots) \
    { \
        PTHREAD_MUTEX_INITIALIZER, TAILQ_HEAD_INITIALIZER((self).waiting), \
        { \
            .limit = (slots) \
        } \
    }

/* Blocks until the caller has a slot. */
void turnstile_enter(struct turnstile *t, struct tenant_key tenant);
void turnstile_leave(struct turnstile *t, struct tenant_key tenant);

#endif
