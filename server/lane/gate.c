/* See gate.h. */
#include "server/lane/gate.h"

enum {
    HELD_MUCH = 64 << 10,
    ITEM_MAX = 32 << 20 /* the largest Kafka request */
};

void gate_init(struct gate *g, struct lane *l, const char *name, uint64_t limit)
{
    *g = (struct gate){.lane = l};
    fair_pool_init(&g->pool, name != NULL ? &l->pools : NULL, name, limit);
}

/* One request can be larger than a lane's pool. What another user holds beyond the largest share
 * is therefore left out of the usage. */
static void discount_excess(const struct fair_pool *pool, const struct tenant *tenant,
                            struct fair_usage *usage)
{
    uint64_t share_max = usage->limit / 4 * 3;
    if (usage->user > share_max || usage->total - usage->user <= share_max) {
        return;
    }
    const struct fair_share *heaviest = fair_pool_find_heaviest(pool);
    if (heaviest != NULL && heaviest->held > share_max) {
        uint64_t excess = min_u64(heaviest->held - share_max, usage->limit + ITEM_MAX);
        usage->total -= excess;
        if (tenant->user != NULL && strcmp(tenant->account, heaviest->account) == 0) {
            usage->account -= excess;
        }
    }
}

bool gate_has_room(const struct gate *g, const struct caller *caller, uint64_t need, uint64_t limit)
{
    if (g->pool.used + need < limit / 2) {
        return true;
    }
    struct tenant tenant = tenant_of_caller(caller);
    struct fair_usage usage = fair_pool_usage(&g->pool, &tenant);
    /* Nodes forward the requests of administrators, so they can use the reserve, too. */
    usage.limit = limit + (caller->kind == CALLER_NODE ? fair_reserve(limit) : 0);
    discount_excess(&g->pool, &tenant, &usage);
    if (fair_usage_admits(&usage, &tenant, need)) {
        return true;
    }
    tenant.administrator = true;
    if (!fair_usage_admits(&usage, &tenant, need)) {
        return false;
    }
    const struct rights rights = lane_rights(g->lane);
    return caller_is_administrator(&rights, caller);
}

bool gate_admit_or_wait(struct gate *g, struct gate_waiter *w, const struct caller *caller,
                        uint64_t need, uint64_t held)
{
    if (gate_is_waiting(w)) {
        return false;
    }
    if (held < HELD_MUCH || gate_has_room(g, caller, held, g->pool.limit)) {
        const struct tenant tenant = tenant_of_caller(caller);
        bool is_next = g->resuming == w || caller->kind == CALLER_NODE ||
                       !fair_queue_has_user(&g->waiters, &tenant);
        if (is_next && !g->closed && gate_has_room(g, caller, need, g->pool.limit)) {
            w->delayed = false;
            return true;
        }
        w->caller = caller;
        w->need = need;
        fair_queue_push(&g->waiters, &w->entry, &tenant);
    }
    g->pool.refusals += !w->delayed && !g->closed;
    w->delayed = true;
    return false;
}

static bool waiter_has_room(struct fair_entry *e, void *gate)
{
    const struct gate *g = gate;
    const struct gate_waiter *w = container_of(e, struct gate_waiter, entry);
    return !g->closed && gate_has_room(g, w->caller, w->need, g->pool.limit);
}

static void resume_waiters(struct env_task *task)
{
    struct gate *g = container_of(task, struct gate, task);
    struct fair_entry *e;
    while ((e = fair_queue_find(&g->waiters, waiter_has_room, g)) != NULL) {
        struct gate_waiter *w = container_of(e, struct gate_waiter, entry);
        fair_queue_remove(&g->waiters, e);
        g->resuming = w;
        w->resume(w);
    }
    g->resuming = NULL;
}

void gate_wake(struct gate *g)
{
    if (g->waiters.n > 0) {
        env_defer(g->lane->env, &g->task, resume_waiters);
    }
}

void gate_cancel(struct gate *g, struct gate_waiter *w)
{
    w->delayed = false;
    if (gate_is_waiting(w)) {
        fair_queue_remove(&g->waiters, &w->entry);
        gate_wake(g); /* the next one may need less */
    }
}

bool gate_is_crowded_by(const struct gate *g, const struct caller *caller)
{
    const struct tenant tenant = tenant_of_caller(caller);
    return g->waiters.n > 0 && (fair_queue_has_user(&g->waiters, &tenant) ||
                                !gate_has_room(g, caller, 1, g->pool.limit));
}
