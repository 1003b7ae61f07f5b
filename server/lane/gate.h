/* gate.h: a shared pool whose users wait instead of being refused.
 *
 * Only users who have used up their share wait. They continue in turn, each in the order of
 * arrival. Work is admitted while the share has room, so the last item may exceed it. */
#ifndef SLUICE_LANE_GATE_H
#define SLUICE_LANE_GATE_H

#include "proto/util/fair_queue.h"
#include "server/lane/lane_pools.h"

/* Zero it and set `resume`, which runs at the end of a turn and should try again. */
struct gate_waiter {
    void (*resume)(struct gate_waiter *w);
    struct fair_entry entry;
    const struct caller *caller; /* must stay valid while it waits */
    uint64_t need;
    bool delayed; /* its current item was refused, and is counted in pool.refusals */
};

struct gate {
    struct fair_pool pool;
    struct lane *lane;
    struct fair_queue waiters;
    const struct gate_waiter *resuming;
    struct env_task task;
    bool closed; /* everyone waits; call gate_wake() after clearing it */
};

/* The gate must live as long as its lane. Without a name, its pool is not reported. */
void gate_init(struct gate *g, struct lane *l, const char *name, uint64_t limit);

/* Returns true if the caller's share of `limit` has room for `need`. Ignores the waiters. */
bool gate_has_room(const struct gate *g, const struct caller *caller, uint64_t need,
                   uint64_t limit);
/* The slow path of gate_admit(). */
bool gate_admit_or_wait(struct gate *g, struct gate_waiter *w, const struct caller *caller,
                        uint64_t need, uint64_t held);

/* Returns true if the caller may take `need`, at least 1. Otherwise the waiter is queued.
 *
 * `held` is what the waiter holds already. If that is much, the share must have as much room
 * again, so that a backlog also leaves room for the same user's other connections. A waiter that
 * fails this test is not queued, and must try again when it releases something. */
static inline bool gate_admit(struct gate *g, struct gate_waiter *w, const struct caller *caller,
                              uint64_t need, uint64_t held)
{
    return (g->pool.used + need + held < g->pool.limit / 2 && g->waiters.n == 0 && !g->closed &&
            !w->delayed) ||
           gate_admit_or_wait(g, w, caller, need, held);
}

static inline bool gate_is_waiting(const struct gate_waiter *w)
{
    return w->entry.group != NULL;
}

/* Removes the waiter from the queue, if it is there. */
void gate_cancel(struct gate *g, struct gate_waiter *w);
/* Resumes the waiters that have room, at the end of the turn. */
void gate_wake(struct gate *g);
/* Returns true if work is waiting and the caller is among those who fill the pool. */
bool gate_is_crowded_by(const struct gate *g, const struct caller *caller);

/* Like fair_pool_take(). */
static inline struct fair_share *gate_take(struct gate *g, const struct caller *caller, uint64_t n)
{
    if (caller->kind != CALLER_USER) {
        g->pool.used += n;
        return NULL;
    }
    const struct tenant tenant = tenant_of_caller(caller);
    return fair_pool_take(&g->pool, &tenant, n);
}

static inline void gate_release(struct gate *g, struct fair_share *share, uint64_t n)
{
    fair_pool_release(&g->pool, share, n);
    if (g->waiters.n > 0) {
        gate_wake(g);
    }
}

#endif
