/* See lane_pools.h. */
#include "server/lane/lane_pools.h"

uint64_t lane_pool_limit(const struct lane *l, uint64_t n)
{
    return settings_auth(&l->node->settings) ? fair_add_headroom(n) : n;
}

bool lane_pool_admits(const struct lane *l, const struct fair_pool *pool,
                      const struct caller *caller, uint64_t n)
{
    struct tenant tenant = tenant_of_caller(caller);
    if (fair_pool_admits(pool, &tenant, n)) {
        return true;
    }
    tenant.administrator = true;
    if (!fair_pool_admits(pool, &tenant, n)) {
        return false;
    }
    const struct rights r = lane_rights(l);
    return caller_is_administrator(&r, caller);
}
