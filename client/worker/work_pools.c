/* work_pools.c: divides the limits on the tasks from nodes among their callers.
 *
 * A statement, check or test beyond its caller's share is refused. Function calls wait on the node
 * instead, because each poll lists the callers who have their share. */
#include "client/worker/work_impl.h"

static const struct {
    const char *name, *noun;
    uint64_t limit;
} pools[WORK_POOLS] = {
    [POOL_TASKS] = {"worker_tasks", "tasks", 256}, /* each has a thread */
    [POOL_PAYLOADS] = {"worker_payloads", "bytes", 256 << 20},
    [POOL_STATEMENTS] = {"statements", "statements", 0}, /* a setting */
    [POOL_CHECKS] = {"query_checks", "statements", 4},
    [POOL_TESTS] = {"connection_tasks", "uses of connections", 32},
};

struct tenant_key worker_read_tenant(const Sluice__WorkTenant *m)
{
    return m != NULL && m->user[0] != '\0'
               ? tenant_key_make(&(struct tenant){m->account, m->user, m->administrator})
               : (struct tenant_key){0};
}

void work_pools_init(struct worker *w)
{
    for (size_t i = 0; i < WORK_POOLS; i++) {
        w->work_pools[i].limit =
            i == POOL_STATEMENTS ? w->settings->statements_max : pools[i].limit;
    }
}

void work_pools_report(const struct worker *w, struct pool_totals *to)
{
    for (size_t i = 0; i < WORK_POOLS; i++) {
        atomic_pool_report(&w->work_pools[i], pools[i].name, to);
    }
}

/* Returns the pool for the task's kind. Function calls have only POOL_TASKS. */
static enum work_pool get_pool(const Sluice__Work *m)
{
    return m->statement != NULL ? POOL_STATEMENTS
           : m->check           ? POOL_CHECKS
           : m->task != NULL    ? POOL_TESTS
                                : POOL_TASKS;
}

bool work_pools_admit(struct worker *w, const Sluice__Work *m, char err[ERR_MAX])
{
    enum work_pool kind = get_pool(m);
    struct atomic_pool *pool = &w->work_pools[kind];
    const struct tenant_key tenant = worker_read_tenant(m->tenant);
    if (kind == POOL_TASKS || (pool->limit > 0 && atomic_pool_admits_with_headroom(pool, tenant))) {
        return true;
    }
    pool->refusals++;
    err_set(err, "the worker has reached its limit of concurrent %s", pools[kind].noun);
    if (tenant.user != 0) {
        err_append(err, " for %s (pool %s)", m->tenant->user, pools[kind].name);
    }
    err_append(err, ". Try again in a moment");
    return false;
}

void work_pools_count(const struct work_task *t, int sign)
{
    for (enum work_pool i = 0; i < WORK_POOLS; i++) {
        struct atomic_pool *pool = &t->worker->work_pools[i];
        uint64_t n = i == POOL_PAYLOADS ? t->len : i == POOL_TASKS || i == get_pool(t->m);
        atomic_pool_take(pool, t->tenant, sign > 0 ? n : 0 - n);
        if (sign > 0 && i <= POOL_PAYLOADS && !atomic_pool_admits(pool, t->tenant, 1)) {
            pool->refusals++; /* the user's next call waits */
        }
    }
}

bool work_pools_are_saturated(const struct worker *w, struct tenant_key tenant)
{
    return !atomic_pool_admits(&w->work_pools[POOL_TASKS], tenant, 1) ||
           !atomic_pool_admits(&w->work_pools[POOL_PAYLOADS], tenant, 1);
}
