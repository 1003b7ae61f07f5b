/* See lane_pools.h. */
#include "server/lane/lane_pools.h"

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
