/* fair_pool.h: divides a limited resource among accounts and their users.
 *
 * An account may hold seven eighths of what the other accounts leave, and a user seven eighths of
 * what the account's other users leave of that. A filling pool therefore refuses its heaviest user
 * first, and users who compete for it converge on equal shares. A user who holds nothing gets one
 * item of any size while their account has capacity. Administrators can also use a reserve of one
 * sixteenth above the limit. Nothing that was admitted is ever taken back.
 *
 * A pool belongs to one thread. */
#ifndef SLUICE_UTIL_FAIR_POOL_H
#define SLUICE_UTIL_FAIR_POOL_H

#include <stdbool.h>
#include <stdint.h>

#include "proto/list.h"
#include "proto/util/id_table.h"

enum { TENANT_ACCOUNT_SIZE = 13, TENANT_USER_SIZE = 72 };

/* Whom a resource is counted for. The strings are borrowed. Without a user, as with auth = off and
 * for a node's own work, only the pool's limit applies. */
struct tenant {
    const char *account, *user; /* user: a name, "role/NAME", or NULL */
    bool administrator;
};

/* Returns the id of a user, or with "" of an account, in a hash table. */
uint64_t tenant_hash_names(const char *account, const char *user);

/* The state of a pool as one user sees it. Each amount includes the next. */
struct fair_usage {
    uint64_t limit, total, account, user;
};

/* Returns the capacity above the limit that only administrators can use. */
uint64_t fair_reserve(uint64_t limit);
/* Returns the smallest amount of which seven eighths are `n`. */
uint64_t fair_add_seventh(uint64_t n);
/* Returns the limit of a pool that refuses nobody until it holds `n`. */
uint64_t fair_add_headroom(uint64_t n);
/* Returns true if the rule admits `n` more whoever holds the rest, so no share has to be found. */
static inline bool fair_admits_anyone(uint64_t limit, uint64_t used, uint64_t n)
{
    return used < limit / 2 && n < limit / 2 - used;
}
/* Applies the rule to a pool whose use is counted elsewhere. Returns true if it admits `n` more. */
bool fair_usage_admits(const struct fair_usage *usage, const struct tenant *tenant, uint64_t n);

/* What one user, or one account, holds of a pool. */
struct fair_share {
    uint64_t held;
    struct fair_share *of_account; /* NULL in an account's own share */
    char account[TENANT_ACCOUNT_SIZE], user[TENANT_USER_SIZE];
};

struct fair_pool {
    const char *name; /* a static string: the label in metrics */
    uint64_t limit;   /* may be changed at any time */
    uint64_t used;
    uint64_t refusals;      /* counted by the pool's owner, once per refused or delayed item */
    struct id_table shares; /* struct fair_share, including a few that hold nothing */
    size_t sweep_at;        /* the number of shares at which the empty ones are freed */
    struct fair_share *recent;
    LIST_ENTRY(fair_pool) others;
};
LIST_HEAD(fair_pools, fair_pool);

/* Adds the pool to `list`, from which it is reported, unless that is NULL. */
void fair_pool_init(struct fair_pool *pool, struct fair_pools *list, const char *name,
                    uint64_t limit);
/* Also accepts a pool of zero bytes. */
void fair_pool_deinit(struct fair_pool *pool);

struct fair_usage fair_pool_usage(const struct fair_pool *pool, const struct tenant *tenant);
/* Returns true if the tenant may take `n` more. Changes nothing. */
bool fair_pool_admits(const struct fair_pool *pool, const struct tenant *tenant, uint64_t n);
/* Counts `n` for the tenant, whether or not it is admitted. Returns the share to release it from,
 * which is valid while it holds anything. Returns NULL if the tenant has no user or n is 0. */
struct fair_share *fair_pool_take(struct fair_pool *pool, const struct tenant *tenant, uint64_t n);
/* Adds `n` to what fair_pool_take() counted. `share` is its result, and still holds something. */
static inline void fair_pool_grow(struct fair_pool *pool, struct fair_share *share, uint64_t n)
{
    pool->used += n;
    if (share != NULL) {
        share->held += n;
        share->of_account->held += n;
    }
}
/* Releases all or part of what fair_pool_take() counted. `share` is its result. */
void fair_pool_release(struct fair_pool *pool, struct fair_share *share, uint64_t n);
/* Releases what was counted for the tenant, for an owner that does not keep the share. */
void fair_pool_release_from(struct fair_pool *pool, const struct tenant *tenant, uint64_t n);
/* Releases everything, for a pool that is recounted or that limits a rate. */
void fair_pool_clear(struct fair_pool *pool);
/* Returns the share of the user who holds most, or NULL if no user holds anything. */
const struct fair_share *fair_pool_find_heaviest(const struct fair_pool *pool);

#endif
