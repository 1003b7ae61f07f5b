/* See node_memory.h. Only its own lane writes a waiter. Other lanes may read a mix of old and new
 * fields, which can change the order of service but not the limit. */
#include "server/lane/node_memory.h"

enum { AWS_UPLOADS_MAX = 2 };

void node_memory_init_pools(struct node_memory *m)
{
    m->aws_memory.limit = m->budget.shares[MEMORY_AWS] / 3 * 2;
    m->aws_puts.limit = m->budget.shares[MEMORY_AWS] / 3;
    m->aws_uploads.limit = AWS_UPLOADS_MAX;
}

const struct atomic_pool *node_memory_get_pool(const struct node_memory *m, size_t i,
                                               const char **name)
{
    const struct {
        const char *name;
        const struct atomic_pool *pool;
    } pools[] = {{"aws_memory", &m->aws_memory},
                 {"aws_put_memory", &m->aws_puts},
                 {"aws_uploads", &m->aws_uploads},
                 {"admin_memory", &m->admin_memory}};
    if (i >= ARRAY_LEN(pools)) {
        return NULL;
    }
    *name = pools[i].name;
    return pools[i].pool;
}

void node_memory_report_pools(const struct node_memory *m, struct pool_totals *to)
{
    const char *name;
    const struct atomic_pool *pool;
    for (size_t i = 0; (pool = node_memory_get_pool(m, i, &name)) != NULL; i++) {
        atomic_pool_report(pool, name, to);
    }
}

/* Returns the bytes that other waiters need that have waited longer than `own` since since_ms. */
static uint64_t sum_earlier_waiters(const struct node_memory *m, const struct transfer_waiter *own,
                                    uint64_t since_ms, uint64_t now_ms)
{
    uint64_t sum = 0;
    for (unsigned lane = 0; lane < LANES_MAX; lane++) {
        for (unsigned kind = 0; kind < TRANSFER_KINDS; kind++) {
            const struct transfer_waiter *w = &m->waiters[lane][kind];
            uint64_t bytes = w->bytes;
            if (bytes > 0 && w != own && w->retried_ms + TRANSFER_PLACE_MS > now_ms &&
                (w->since_ms < since_ms || (w->since_ms == since_ms && w < own))) {
                sum += bytes;
            }
        }
    }
    return sum;
}

bool transfer_reserve(struct node_memory *m, unsigned lane, enum memory_transfer kind,
                      uint64_t bytes, uint64_t now_ms)
{
    struct transfer_waiter *own = &m->waiters[lane][kind];
    bool has_place = own->bytes > 0 && own->retried_ms + TRANSFER_PLACE_MS > now_ms;
    uint64_t earlier = sum_earlier_waiters(m, own, has_place ? own->since_ms : UINT64_MAX, now_ms);
    uint64_t used = m->transfer_bytes;
    while (used + earlier == 0 || used + earlier + bytes <= m->budget.shares[MEMORY_TRANSFERS]) {
        if (atomic_compare_exchange_weak(&m->transfer_bytes, &used, used + bytes)) {
            own->bytes = 0;
            return true;
        }
    }
    if (!has_place) {
        own->since_ms = now_ms;
    }
    own->retried_ms = now_ms;
    own->bytes = bytes;
    return false;
}

void transfer_release(struct node_memory *m, uint64_t bytes)
{
    m->transfer_bytes -= bytes;
}

bool transfer_others_wait(const struct node_memory *m, unsigned lane, enum memory_transfer kind,
                          uint64_t now_ms)
{
    return sum_earlier_waiters(m, &m->waiters[lane][kind], UINT64_MAX, now_ms) > 0;
}
