/* See controller_pools.h. */
#include "server/control/controller_pools.h"

#include "server/access/session_policy.h"
#include "server/lane/lane_pools.h"
#include "server/state/usage/usage_ledger.h"

enum {
    /* The other requests to a peer are for reports and for the status of jobs. */
    FORWARDS_MAX = PEER_REQUESTS_MAX / 8 * 5,
    READ_US_PER_TICK = CONTROLLER_TICK_MS * 1000 / 2,
    READ_OVERHEAD_US = 5, /* for decoding and authorizing a read */
    SWEEP_MS = 1000,
    COUNT_MS = 5000
};

/* X(field, label, limit) */
#define POOLS(X) \
    X(calls, "controller_calls", CALLS_MAX) \
    X(forwards, "controller_forwards", FORWARDS_MAX) \
    X(read_time, "controller_read_microseconds", READ_US_PER_TICK) \
    X(steps, "controller_steps", 0) \
    X(session_policies, "session_policy_bytes", SESSION_POLICIES_MEMORY) \
    HISTORY_POOLS(X)
#define HISTORY_POOLS(X) \
    X(history_series, "metric_history_series", HISTORY_SERIES_MAX) \
    X(history_bytes, "metric_history_bytes", HISTORY_BYTES_MAX) \
    X(usage_bytes, "usage_ledger_bytes", USAGE_BYTES_MAX)

bool controller_pool_is_replicated(const char *name)
{
#define X(field, label, limit) label,
    static const char *const labels[] = {STATE_POOLS(X) HISTORY_POOLS(X)};
#undef X
    for (size_t i = 0; i < ARRAY_LEN(labels); i++) {
        if (strcmp(name, labels[i]) == 0) {
            return true;
        }
    }
    return false;
}

void controller_pools_open(struct controller *c)
{
    struct lane *zero = c->o.node->lanes[0];
    struct fair_pools *list = zero != NULL ? &zero->pools : NULL;
    c->pools = xcalloc(1, sizeof *c->pools);
    state_usage_init(&c->pools->state, list);
#define X(field, label, limit) fair_pool_init(&c->pools->field, list, label, limit);
    POOLS(X)
#undef X
}

void controller_pools_close(struct controller *c)
{
    state_usage_deinit(&c->pools->state);
#define X(field, label, limit) fair_pool_deinit(&c->pools->field);
    POOLS(X)
#undef X
    free(c->pools);
}

void controller_pools_count_state(struct controller *c)
{
    struct state_usage *usage = &c->pools->state;
    bool compares = usage->map != c->map && settings_compares_all(c->settings, c->map->n_shards);
    state_usage_count(usage, c->map);
    sluice_assert(!compares || state_usage_matches_map(usage));
}

void controller_pools_tick(struct controller *c)
{
    struct controller_pools *p = c->pools;
    const uint64_t now_ms = controller_now(c);
    fair_pool_clear(&p->read_time);
    if (c->rec.proposals == 0) {
        fair_pool_clear(&p->steps); /* for the metric */
    }
    if (now_ms - p->swept_ms >= SWEEP_MS && c->o.access != NULL) {
        p->swept_ms = now_ms;
        session_policies_sweep(c->o.access(c->o.arg), env_wall_ms(c->o.env), &p->session_policies);
    }
    if (now_ms - p->counted_ms >= COUNT_MS && c->map != NULL) {
        const struct usage_ledger *ledger = controller_machine_usage(c->machine);
        const struct metric_history *history = controller_machine_chronicle(c->machine);
        p->counted_ms = now_ms;
        controller_pools_count_state(c);
        p->history_series.used = history->n;
        p->history_bytes.used = history_bytes(history);
        p->usage_bytes.used = ledger != NULL ? usage_ledger_bytes(ledger) : 0;
    }
}

/* ---- calls ---- */

static void explain_refusal(struct call *call, const struct fair_pool *pool)
{
    err_set(call->reason, "%s has used their share of the pool %s: send fewer requests at once",
            call->caller.user[0] != '\0' ? call->caller.user : "the caller", pool->name);
}

/* The list is sorted by round, and a user has one call in each. A user without calls joins after
 * the round of the first waiting call, and after every revocation by an administrator. */
static void insert_in_turn(struct call *call)
{
    struct controller *c = call->c;
    struct call *other = TAILQ_LAST(&c->calls, call_list);
    if (other == NULL || other->share == call->share) {
        call->round = other != NULL ? other->round + 1 : 0;
        TAILQ_INSERT_TAIL(&c->calls, call, next);
        return;
    }
    bool found_waiting = false;
    call->round = TAILQ_FIRST(&c->calls)->round + 1;
    TAILQ_FOREACH(other, &c->calls, next)
    {
        if (other->share == call->share || other->is_barrier ||
            (!found_waiting && other->state == CALL_RETRY)) {
            call->round = other->round + 1;
        }
        found_waiting = found_waiting || other->state == CALL_RETRY;
    }
    other = TAILQ_LAST(&c->calls, call_list);
    while (other->round > call->round) {
        other = TAILQ_PREV(other, call_list, next);
    }
    TAILQ_INSERT_AFTER(&c->calls, other, call, next);
}

bool call_enqueue(struct call *call)
{
    struct fair_pool *pool = &call->c->pools->calls;
    const struct tenant tenant = tenant_of_caller(&call->caller);
    bool admitted = tenant.user == NULL
                        ? pool->used < pool->limit
                        : fair_pool_usage(pool, &tenant).user < CALLS_OF_USER_MAX &&
                              lane_pool_admits(call->c->o.node->lanes[0], pool, &call->caller, 1);
    call->share = fair_pool_take(pool, &tenant, 1);
    insert_in_turn(call);
    if (!admitted) {
        pool->refusals++;
        explain_refusal(call, pool);
    }
    return admitted;
}

bool call_admit_or_delay(struct call *call, struct fair_pool *pool)
{
    if (call->caller.kind != CALLER_USER ||
        lane_pool_admits(call->c->o.node->lanes[0], pool, &call->caller, 1)) {
        return true;
    }
    pool->refusals += !call->delayed;
    call->delayed = true;
    if (controller_now(call->c) < call->deadline_ms) {
        call_wait(call);
    } else {
        explain_refusal(call, pool);
        call_error(call, SLUICE_E_BUSY, call->reason);
    }
    return false;
}

void call_serve_in_turn(struct call *call, void (*serve)(struct call *call))
{
    struct env *env = call->c->o.env;
    struct fair_pool *pool = &call->c->pools->read_time;
    const struct tenant tenant = tenant_of_caller(&call->caller);
    if (tenant.user == NULL) {
        serve(call);
        return;
    }
    /* One slow read can exceed the whole pool, and must not delay another user's first read. */
    if (fair_pool_usage(pool, &tenant).user == 0 || call_admit_or_delay(call, pool)) {
        const struct fair_share *share = fair_pool_take(pool, &tenant, READ_OVERHEAD_US);
        const uint64_t began_ns = env_clock_ns(env);
        serve(call); /* may free the call */
        fair_pool_take(pool, &(struct tenant){share->account, share->user, false},
                       (env_clock_ns(env) - began_ns) / 1000);
    }
}
