/* atomic_pool.h: the rule of fair_pool.h for a resource that several threads use, without locks.
 *
 * A user and an account are each counted in two hashed counters, and hold the smaller value (a
 * count-min sketch). The total is exact. A share can be overestimated: one pair of users in 260,000
 * has the same counters, and one pair of accounts in 65,000. */
#ifndef SLUICE_UTIL_ATOMIC_POOL_H
#define SLUICE_UTIL_ATOMIC_POOL_H

#include <stdatomic.h>

#include "proto/util/pool_totals.h"

enum { ATOMIC_POOL_USERS = 512, ATOMIC_POOL_ACCOUNTS = 256 };

/* A tenant as a plain value. All zero bytes are a tenant without a user. */
struct tenant_key {
    uint32_t user;
    uint16_t account;
    bool administrator;
};
struct tenant_key tenant_key_make(const struct tenant *tenant);

/* Returns a key that counts the user as an account, for pools too small to be divided twice. */
static inline struct tenant_key tenant_key_flatten(struct tenant_key key)
{
    key.account = (uint16_t)key.user;
    return key;
}

/* Zero it, and set the limit before other threads use it. */
struct atomic_pool {
    uint64_t limit;
    _Atomic uint64_t used;
    _Atomic uint64_t refusals; /* counted by the pool's owner */
    _Atomic uint64_t users[2][ATOMIC_POOL_USERS], accounts[2][ATOMIC_POOL_ACCOUNTS];
};

struct fair_usage atomic_pool_usage(const struct atomic_pool *pool, struct tenant_key key);
/* Calls fair_usage_admits() for a key. */
bool tenant_key_is_admitted(struct tenant_key key, const struct fair_usage *usage, uint64_t n);
/* Returns true if the tenant may take `n` more. Changes nothing. */
bool atomic_pool_admits(const struct atomic_pool *pool, struct tenant_key key, uint64_t n);
/* Returns true if the tenant may take one more, where one user can hold the whole limit and the
 * others' shares are above it. */
bool atomic_pool_admits_with_headroom(const struct atomic_pool *pool, struct tenant_key key);
/* Takes `n` if a pool of `limit` admits it. Returns false otherwise. */
bool atomic_pool_try_take(struct atomic_pool *pool, struct tenant_key key, uint64_t n,
                          uint64_t limit);
/* Counts `n` for the tenant, whether or not it is admitted. */
void atomic_pool_take(struct atomic_pool *pool, struct tenant_key key, uint64_t n);
void atomic_pool_release(struct atomic_pool *pool, struct tenant_key key, uint64_t n);
/* Adds the pool to a report. Its heaviest user appears as "?", because no names are stored. */
void atomic_pool_report(const struct atomic_pool *pool, const char *name, struct pool_totals *to);

#endif
