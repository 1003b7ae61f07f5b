/* See fair_pool.h. */
#include "proto/util/fair_pool.h"

#include <stdio.h>
#include <string.h>

#include "proto/util/hash_bytes.h"

enum { SWEEP_MIN = 64 };

static uint64_t subtract_or_zero(uint64_t a, uint64_t b)
{
    return a > b ? a - b : 0;
}

/* Rounds down, so that even a small pool keeps one item for someone else. */
static uint64_t seven_eighths(uint64_t n)
{
    return n - n / 8 - (n % 8 != 0);
}

uint64_t fair_reserve(uint64_t limit)
{
    return limit / 16 + 1;
}

uint64_t fair_add_seventh(uint64_t n)
{
    return n + n / 7 + (n % 7 != 0);
}

uint64_t fair_add_headroom(uint64_t n)
{
    return fair_add_seventh(fair_add_seventh(n));
}

bool fair_usage_admits(const struct fair_usage *usage, const struct tenant *tenant, uint64_t n)
{
    const uint64_t limit = usage->limit;
    if (tenant->user == NULL) {
        return usage->total == 0 || n <= subtract_or_zero(limit, usage->total);
    }
    uint64_t account_max = seven_eighths(subtract_or_zero(limit, usage->total - usage->account));
    uint64_t user_max = seven_eighths(subtract_or_zero(account_max, usage->account - usage->user));
    if (n <= subtract_or_zero(user_max, usage->user)) {
        return true;
    }
    /* A heavy colleague can be above the account's share, because that shrinks as other accounts
     * grow. That must not exclude the account's other users while the pool has capacity. */
    bool has_heavy_colleague = usage->account > account_max && usage->total < limit - limit / 32 &&
                               usage->account < limit - limit / 16;
    if (usage->account == 0
            ? usage->total < limit
            : usage->user == 0 && (usage->account < account_max || has_heavy_colleague)) {
        return true;
    }
    const uint64_t reserve = fair_reserve(limit);
    return tenant->administrator && usage->user < reserve &&
           (usage->user == 0 || subtract_or_zero(usage->total, limit) < reserve);
}

void fair_pool_init(struct fair_pool *pool, struct fair_pools *list, const char *name,
                    uint64_t limit)
{
    *pool = (struct fair_pool){.name = name, .limit = limit, .sweep_at = SWEEP_MIN};
    if (list != NULL) {
        LIST_INSERT_HEAD(list, pool, others);
    }
}

void fair_pool_deinit(struct fair_pool *pool)
{
    if (pool->others.le_prev != NULL) {
        LIST_REMOVE(pool, others);
    }
    for (size_t i = 0; i < pool->shares.cap; i++) {
        free(pool->shares.slots[i].value);
    }
    id_table_deinit(&pool->shares);
    *pool = (struct fair_pool){0};
}

uint64_t tenant_hash_names(const char *account, const char *user)
{
    return hash_mix(hash_bytes(account, strlen(account))) ^ hash_bytes(user, strlen(user));
}

static bool share_has_names(const struct fair_share *share, const char *account, const char *user)
{
    return strcmp(share->user, user) == 0 && strcmp(share->account, account) == 0;
}

/* An account's own share has the user "". */
static struct fair_share *find_share(const struct fair_pool *pool, const char *account,
                                     const char *user)
{
    if (pool->recent != NULL && share_has_names(pool->recent, account, user)) {
        return pool->recent;
    }
    return ID_TABLE_FIND(&pool->shares, tenant_hash_names(account, user), struct fair_share, share,
                         share_has_names(share, account, user));
}

static struct fair_share *add_share(struct fair_pool *pool, const char *account, const char *user)
{
    sluice_assert(strlen(account) < TENANT_ACCOUNT_SIZE && strlen(user) < TENANT_USER_SIZE);
    struct fair_share *share = xcalloc(1, sizeof *share);
    snprintf(share->account, sizeof share->account, "%s", account);
    snprintf(share->user, sizeof share->user, "%s", user);
    id_table_add(&pool->shares, tenant_hash_names(account, user), share);
    return share;
}

/* Empty shares are kept for a while, so that a user's next request allocates nothing. */
static void free_empty_shares(struct fair_pool *pool)
{
    for (size_t i = 0; i < pool->shares.cap;) {
        struct fair_share *share = pool->shares.slots[i].value;
        if (share != NULL && share->held == 0) {
            id_table_remove(&pool->shares, pool->shares.slots[i].id, share);
            free(share);
        } else {
            i++;
        }
    }
    pool->recent = NULL;
    pool->sweep_at = 2 * pool->shares.n + SWEEP_MIN;
}

struct fair_usage fair_pool_usage(const struct fair_pool *pool, const struct tenant *tenant)
{
    struct fair_usage usage = {.limit = pool->limit, .total = pool->used};
    if (tenant->user != NULL) {
        const struct fair_share *user = find_share(pool, tenant->account, tenant->user);
        const struct fair_share *account =
            user != NULL ? user->of_account : find_share(pool, tenant->account, "");
        usage.user = user != NULL ? user->held : 0;
        usage.account = account != NULL ? account->held : 0;
    }
    return usage;
}

bool fair_pool_admits(const struct fair_pool *pool, const struct tenant *tenant, uint64_t n)
{
    if (fair_admits_anyone(pool->limit, pool->used, n)) {
        return true;
    }
    const struct fair_usage usage = fair_pool_usage(pool, tenant);
    return fair_usage_admits(&usage, tenant, n);
}

struct fair_share *fair_pool_take(struct fair_pool *pool, const struct tenant *tenant, uint64_t n)
{
    pool->used += n;
    if (tenant->user == NULL || n == 0) {
        return NULL;
    }
    sluice_assert(tenant->user[0] != '\0');
    struct fair_share *share = find_share(pool, tenant->account, tenant->user);
    if (share == NULL) {
        if (pool->shares.n >= pool->sweep_at) {
            free_empty_shares(pool);
        }
        struct fair_share *account = find_share(pool, tenant->account, "");
        share = add_share(pool, tenant->account, tenant->user);
        share->of_account = account != NULL ? account : add_share(pool, tenant->account, "");
    }
    pool->recent = share;
    share->held += n;
    share->of_account->held += n;
    return share;
}

void fair_pool_release(struct fair_pool *pool, struct fair_share *share, uint64_t n)
{
    sluice_assert(pool->used >= n);
    pool->used -= n;
    if (share != NULL && n > 0) {
        sluice_assert(share->held >= n);
        share->held -= n;
        share->of_account->held -= n;
    }
}

void fair_pool_release_from(struct fair_pool *pool, const struct tenant *tenant, uint64_t n)
{
    struct fair_share *share =
        tenant->user != NULL ? find_share(pool, tenant->account, tenant->user) : NULL;
    fair_pool_release(pool, share, n);
}

void fair_pool_clear(struct fair_pool *pool)
{
    for (size_t i = 0; pool->used > 0 && i < pool->shares.cap; i++) {
        struct fair_share *share = pool->shares.slots[i].value;
        if (share != NULL) {
            share->held = 0;
        }
    }
    pool->used = 0;
}

const struct fair_share *fair_pool_find_heaviest(const struct fair_pool *pool)
{
    const struct fair_share *heaviest = NULL;
    for (size_t i = 0; i < pool->shares.cap; i++) {
        const struct fair_share *share = pool->shares.slots[i].value;
        if (share != NULL && share->of_account != NULL &&
            share->held > (heaviest != NULL ? heaviest->held : 0)) {
            heaviest = share;
        }
    }
    return heaviest;
}
