/* Admits entries to the shares of the controller's state; see controller_pools.h. */
#include "server/control/controller_pools.h"
#include "server/lane/lane.h"

struct state_demand *state_shares_measure(const struct controller *c,
                                          const struct controller_entry *e)
{
    if (c->map == NULL || !settings_auth(c->settings)) {
        return NULL;
    }
    const struct state_demand d = state_demand_measure(c->map, e);
    return d.user[0] != '\0' ? memcpy(xmalloc(sizeof d), &d, sizeof d) : NULL;
}

/* Includes the entries in flight. */
static struct fair_usage get_usage(const struct controller *c, enum state_pool pool,
                                   const struct tenant *holder)
{
    struct fair_usage usage = fair_pool_usage(&c->pools->state.pools[pool], holder);
    const struct proposal *p;
    LIST_FOREACH(p, &c->proposals, others)
    {
        const struct state_demand *d = p->demand;
        if (d != NULL) {
            bool same_account = strcmp(d->account, holder->account) == 0;
            usage.total += d->of[pool];
            usage.account += same_account ? d->of[pool] : 0;
            usage.user += same_account && strcmp(d->user, holder->user) == 0 ? d->of[pool] : 0;
        }
    }
    return usage;
}

/* A stream without a creator may be older than the shares, or an administrator's. */
static bool is_exempt(const struct controller *c, const char *account, const char *user)
{
    const struct rights rights = lane_rights(c->o.node->lanes[0]);
    struct caller holder = {.secure = true};
    return strcmp(user, TENANT_OF_ACCOUNT) == 0 ||
           (access_by_name(rights.access, account, user, &holder) == 0 &&
            caller_is_administrator(&rights, &holder));
}

/* The state's formats fix its limits, so the others' shares cannot be above them. A pool is instead
 * divided only if there are several accounts, or several users who would hold a part of it. */
static bool is_divided(const struct controller *c, enum state_pool pool,
                       const struct tenant *holder)
{
    if (c->pools->state.has_several_accounts) {
        return true;
    }
    const struct id_table *shares = &c->pools->state.pools[pool].shares;
    unsigned users = !is_exempt(c, holder->account, holder->user);
    for (size_t i = 0; i < shares->cap && users < 2; i++) {
        const struct fair_share *s = shares->slots[i].value;
        users += s != NULL && s->of_account != NULL && s->held > 0 &&
                 strcmp(s->user, holder->user) != 0 && !is_exempt(c, s->account, s->user);
    }
    return users == 2;
}

/* Objects of several kinds share these pools, and no quota limits them. A user without competitors
 * can fill each of the other pools. */
static bool keeps_headroom(enum state_pool pool)
{
    return pool == STATE_JOB_BYTES || pool == STATE_IAM_BYTES;
}

static bool pool_admits_demand(const struct controller *c, enum state_pool pool,
                               const struct state_demand *d, bool revokes)
{
    const struct tenant holder = {.account = d->account, .user = d->user};
    struct fair_usage usage = get_usage(c, pool, &holder);
    const uint64_t shared = usage.limit, total = usage.total + d->of[pool];
    if (total > shared) { /* no share is left to protect, and revocations have their reserve */
        return revokes || (!keeps_headroom(pool) && !is_divided(c, pool, &holder));
    }
    if (revokes || d->is_upkeep) {
        usage.limit += (shared - (usage.total - usage.user)) / 8;
    }
    if (state_pool_is_by_account(pool) || !c->pools->state.has_several_accounts) {
        /* Either accounts or users compete, so only one eighth stays free. */
        const uint64_t others = usage.total - usage.account;
        usage.limit = others + fair_add_seventh(usage.limit - others);
    }
    if (fair_usage_admits(&usage, &holder, d->of[pool])) {
        return true;
    }
    /* A user without competitors leaves enough for the first one to start. What a whole account
     * holds must not prevent a revocation by one of its users. */
    bool fits = !keeps_headroom(pool) || total < shared - shared / 32 ||
                (revokes && strcmp(d->user, TENANT_OF_ACCOUNT) == 0);
    return fits && !is_divided(c, pool, &holder);
}

/* Returns a pool in which the demand exceeds its holder's share, or NULL. */
static struct fair_pool *find_exhausted_pool(struct controller *c, const struct state_demand *d,
                                             enum reserve_tier tier)
{
    controller_pools_count_state(c);
    for (enum state_pool i = 0; i < STATE_POOL_COUNT; i++) {
        if (d->of[i] > 0 && !pool_admits_demand(c, i, d, tier != RESERVE_NONE)) {
            return &c->pools->state.pools[i];
        }
    }
    return NULL;
}

static const char *count_refusal(struct fair_pool *pool, const struct state_demand *d,
                                 char err[ERR_MAX])
{
    bool of_account = strcmp(d->user, TENANT_OF_ACCOUNT) == 0;
    pool->refusals++;
    err_set(err, "%s %s would exceed their share of the pool %s: delete what is no longer needed",
            of_account ? "account" : "user", of_account ? d->account : d->user, pool->name);
    return err;
}

static void assign_holder(const struct call *call, struct access_entry *e)
{
    const struct cluster_map *map = call->c->map;
    const struct caller *caller = &call->caller;
    const struct rights rights = call_rights(call);
    const struct access_object *before = access_state_find(
        access_type_of_jobs(e->type) ? map->jobs : map->access, e->type, e->account, e->name);
    bool enlarges = e->n > (before != NULL ? before->n : 0) && call->reserve != RESERVE_ALL;
    if (enlarges && map->level >= FEATURE_LEVEL_HOLDERS && caller->job[0] == '\0' &&
        strcmp(caller->account, e->account) == 0 && !caller_is_administrator(&rights, caller)) {
        snprintf(e->holder, sizeof e->holder, "%s", caller->user);
    }
}

bool state_shares_admit_call(struct call *call, struct controller_entry *e)
{
    struct controller *c = call->c;
    if (call->caller.kind != CALLER_USER || call->within_shares) {
        return true;
    }
    if (e->kind == CONTROLLER_ACCESS || e->kind == CONTROLLER_JOB) {
        assign_holder(call, &e->access);
    }
    const struct state_demand d = state_demand_measure(c->map, e);
    if (d.user[0] == '\0' || find_exhausted_pool(c, &d, RESERVE_NONE) == NULL) {
        return true;
    }
    const struct rights rights = call_rights(call);
    const enum reserve_tier tier = call_classify_reserve(call);
    struct fair_pool *pool = find_exhausted_pool(c, &d, tier);
    struct controller_result repeated;
    if (pool == NULL || tier == RESERVE_ALL || caller_is_administrator(&rights, &call->caller) ||
        controller_machine_known_request(c->machine, e->request_id, &repeated)) {
        return true;
    }
    call_error(call, call_set_reason(call, SLUICE_REASON_SHARE_EXCEEDED),
               count_refusal(pool, &d, call->reason));
    return false;
}

bool state_shares_admit_step(struct controller *c, const struct controller_entry *e, uint64_t limit)
{
    struct fair_pool *steps = &c->pools->steps;
    steps->limit = limit;
    if (c->rec.proposals == 0) {
        fair_pool_clear(steps);
    }
    if (!settings_auth(c->settings)) {
        return true;
    }
    /* Internal streams and automatic splits serve what was already admitted. */
    struct state_demand d = state_demand_measure(c->map, e);
    d.is_upkeep = true;
    struct fair_pool *pool =
        d.of[STATE_SHARDS] > 0 ? find_exhausted_pool(c, &d, RESERVE_NONE) : NULL;
    if (pool != NULL && !is_exempt(c, d.account, d.user)) {
        char err[ERR_MAX];
        reconciler_note(c, "new shards wait: %.250s", count_refusal(pool, &d, err));
        return false;
    }
    const struct map_stream *s = cluster_map_stream_by_id(c->map, e->stream_id);
    const struct tenant holder = s != NULL ? tenant_of_creator(s->account, s->creator)
                                           : tenant_of_creator(d.account, d.user);
    if (holder.account[0] == '\0') {
        return true; /* the cluster's own work */
    }
    if (!fair_pool_admits(steps, &holder, 1)) {
        steps->refusals++;
        return false;
    }
    fair_pool_take(steps, &holder, 1);
    return true;
}
