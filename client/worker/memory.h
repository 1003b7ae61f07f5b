/* memory.h: one memory budget for the records that all jobs of a worker buffer.
 *
 * A job whose reservation fails waits and signals memory pressure. Under pressure, other jobs flush
 * their batches early, and jobs whose destination is unavailable drop their buffers and read the
 * records from the stream again later. A write that hangs cannot release its batch, so a part of
 * the budget is spare: a shard that gets nothing else can take one small batch from it.
 *
 * The users of the jobs share both parts fairly. */
#ifndef SLUICE_WORKER_MEMORY_H
#define SLUICE_WORKER_MEMORY_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "proto/util/atomic_pool.h"

enum { MEMORY_PRESSURE_MS = 3000 };

struct worker_memory {
    struct atomic_pool pool;
    struct atomic_pool spare; /* less than half of `pool`, which includes its use */
    /* bytes that consumers have prefetched; they reduce the budget by at most half */
    atomic_size_t prefetched;
    /* When pressure was last signaled to all users, and to `heavy_user` alone; 0: never. */
    atomic_uint_fast64_t refused_ms, heavy_refused_ms;
    _Atomic uint32_t heavy_user;
};

/* The budget as one job uses it. */
struct memory {
    struct worker_memory *all;
    struct tenant_key tenant;
};

/* Reserves `bytes`. Returns false if the user's share has too little left. A request larger than
 * the limit succeeds when the user has nothing else reserved. */
static inline bool memory_try_reserve(struct memory *m, size_t bytes)
{
    struct atomic_pool *pool = &m->all->pool;
    uint64_t limit = pool->limit - m->all->spare.limit;
    uint64_t prefetched = min_u64(m->all->prefetched, pool->limit / 2);
    /* Prefetching needs no reservation, so it must not exclude a user who holds little. */
    return atomic_pool_try_take(pool, m->tenant, bytes, limit - prefetched) ||
           (m->tenant.user != 0 && atomic_pool_usage(pool, m->tenant).user < limit / 16 &&
            atomic_pool_try_take(pool, m->tenant, bytes, limit));
}

/* Accounts for memory that is already allocated. This may exceed the limit, which makes further
 * reservations fail. */
static inline void memory_force_reserve(struct memory *m, size_t bytes)
{
    atomic_pool_take(&m->all->pool, m->tenant, bytes);
}

static inline void memory_release(struct memory *m, size_t bytes)
{
    atomic_pool_release(&m->all->pool, m->tenant, bytes);
}

static inline bool memory_try_reserve_spare(struct memory *m, size_t bytes)
{
    struct atomic_pool *spare = &m->all->spare;
    if (bytes > spare->limit || !atomic_pool_try_take(spare, m->tenant, bytes, spare->limit)) {
        return false;
    }
    memory_force_reserve(m, bytes);
    return true;
}

static inline void memory_release_spare(struct memory *m, size_t bytes)
{
    atomic_pool_release(&m->all->spare, m->tenant, bytes);
    memory_release(m, bytes);
}

/* Records that a consumer now holds `now` prefetched bytes. *before stores the value of its
 * previous call and starts at 0. */
static inline void memory_set_prefetched(struct memory *m, atomic_size_t *before, size_t now)
{
    atomic_fetch_add(&m->all->prefetched, now - atomic_exchange(before, now));
}

/* Signals that a caller who holds no memory is waiting for some. All callers must take `now_ms`
 * from the same monotonic clock. A user who holds most of the memory does not affect the others. */
static inline void memory_signal_pressure(struct memory *m, uint64_t now_ms)
{
    const struct fair_usage usage = atomic_pool_usage(&m->all->pool, m->tenant);
    if (usage.user > usage.total / 2) {
        m->all->heavy_user = m->tenant.user;
        m->all->heavy_refused_ms = now_ms;
    } else {
        m->all->refused_ms = now_ms;
    }
    m->all->pool.refusals++;
}

/* Returns true if memory pressure was signaled within the last MEMORY_PRESSURE_MS. */
static inline bool memory_under_pressure(struct memory *m, uint64_t now_ms)
{
    uint64_t refused = m->all->refused_ms;
    if (m->tenant.user == m->all->heavy_user) {
        refused = max_u64(refused, m->all->heavy_refused_ms);
    }
    return refused != 0 && now_ms < refused + MEMORY_PRESSURE_MS;
}

#endif
