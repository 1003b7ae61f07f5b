/* See atomic_pool.h. */
#include "proto/util/atomic_pool.h"

#include <string.h>

#include "proto/util/hash_bytes.h"

struct tenant_key tenant_key_make(const struct tenant *tenant)
{
    if (tenant->user == NULL) {
        return (struct tenant_key){0};
    }
    uint64_t account = hash_mix(hash_bytes(tenant->account, strlen(tenant->account)));
    uint64_t user = hash_mix(account ^ hash_bytes(tenant->user, strlen(tenant->user)));
    return (struct tenant_key){.user = (uint32_t)user | 1u << 31,
                               .account = (uint16_t)account,
                               .administrator = tenant->administrator};
}

static size_t get_index(uint32_t hash, unsigned row, size_t width)
{
    return (row == 0 ? hash : hash / width) % width;
}

struct fair_usage atomic_pool_usage(const struct atomic_pool *pool, struct tenant_key key)
{
    struct fair_usage u = {.limit = pool->limit, .total = pool->used};
    u.user = u.account = key.user != 0 ? u.total : 0;
    for (unsigned row = 0; row < 2 && key.user != 0; row++) {
        uint64_t account = pool->accounts[row][get_index(key.account, row, ATOMIC_POOL_ACCOUNTS)];
        uint64_t user = pool->users[row][get_index(key.user, row, ATOMIC_POOL_USERS)];
        u.account = min_u64(u.account, account);
        u.user = min_u64(min_u64(u.user, user), u.account);
    }
    return u;
}

bool tenant_key_is_admitted(struct tenant_key key, const struct fair_usage *usage, uint64_t n)
{
    const struct tenant tenant = {"?", key.user != 0 ? "?" : NULL, key.administrator};
    return fair_usage_admits(usage, &tenant, n);
}

bool atomic_pool_admits(const struct atomic_pool *pool, struct tenant_key key, uint64_t n)
{
    if (fair_admits_anyone(pool->limit, pool->used, n)) {
        return true;
    }
    const struct fair_usage usage = atomic_pool_usage(pool, key);
    return tenant_key_is_admitted(key, &usage, n);
}

bool atomic_pool_admits_with_headroom(const struct atomic_pool *pool, struct tenant_key key)
{
    struct fair_usage usage = atomic_pool_usage(pool, key);
    usage.limit = key.user != 0 ? fair_add_headroom(usage.limit) : usage.limit;
    return tenant_key_is_admitted(key, &usage, 1);
}

static void add_to_shares(struct atomic_pool *pool, struct tenant_key key, uint64_t n)
{
    for (unsigned row = 0; row < 2 && key.user != 0 && n != 0; row++) {
        pool->accounts[row][get_index(key.account, row, ATOMIC_POOL_ACCOUNTS)] += n;
        pool->users[row][get_index(key.user, row, ATOMIC_POOL_USERS)] += n;
    }
}

bool atomic_pool_try_take(struct atomic_pool *pool, struct tenant_key key, uint64_t n,
                          uint64_t limit)
{
    struct fair_usage usage;
    do {
        usage = atomic_pool_usage(pool, key);
        usage.limit = limit;
        if (!tenant_key_is_admitted(key, &usage, n)) {
            return false;
        }
    } while (!atomic_compare_exchange_weak(&pool->used, &usage.total, usage.total + n));
    add_to_shares(pool, key, n);
    return true;
}

void atomic_pool_take(struct atomic_pool *pool, struct tenant_key key, uint64_t n)
{
    pool->used += n;
    add_to_shares(pool, key, n);
}

void atomic_pool_release(struct atomic_pool *pool, struct tenant_key key, uint64_t n)
{
    atomic_pool_take(pool, key, 0 - n);
}

void atomic_pool_report(const struct atomic_pool *pool, const char *name, struct pool_totals *to)
{
    uint64_t most[2] = {0};
    for (size_t i = 0; i < ATOMIC_POOL_USERS; i++) {
        most[0] = max_u64(most[0], pool->users[0][i]);
        most[1] = max_u64(most[1], pool->users[1][i]);
    }
    struct fair_pool copy;
    fair_pool_init(&copy, NULL, name, pool->limit);
    fair_pool_take(&copy, &(struct tenant){.account = "?", .user = "?"}, min_u64(most[0], most[1]));
    copy.used = pool->used;
    copy.refusals = pool->refusals;
    pool_totals_add(to, &copy);
    fair_pool_deinit(&copy);
}
