/* See shares.h. */
#include "server/kafka/groups/shares.h"

#include "server/kafka/groups/capacity.h"

enum { PATTERN_STEPS_PER_S = 4000000, STORED_CREATOR_OVERHEAD = 3 };

void kafka_group_pools_init(struct kafka_group_pools *p, struct fair_pools *list)
{
    fair_pool_init(&p->groups, list, "kafka_groups", KAFKA_TABLE_GROUPS_MAX);
    fair_pool_init(&p->bytes, list, "kafka_group_bytes", KAFKA_TABLE_BYTES_MAX);
    fair_pool_init(&p->pattern_steps, list, "kafka_pattern_steps", PATTERN_STEPS_PER_S);
}

void kafka_group_pools_deinit(struct kafka_group_pools *p)
{
    fair_pool_deinit(&p->groups);
    fair_pool_deinit(&p->bytes);
    fair_pool_deinit(&p->pattern_steps);
}

/* ---- counting ---- */

void kafka_group_count(struct kafka_group *g, size_t bytes)
{
    struct kafka_group_pools *p = g->table->pools;
    if (p == NULL || bytes == g->counted_bytes) {
        return;
    }
    const struct tenant creator = {.account = g->table->account, .user = g->creator};
    fair_pool_release(&p->groups, g->groups_share, g->counted_bytes > 0);
    fair_pool_release(&p->bytes, g->bytes_share, g->counted_bytes);
    g->counted_bytes = bytes;
    g->groups_share = fair_pool_take(&p->groups, &creator, bytes > 0);
    g->bytes_share = fair_pool_take(&p->bytes, &creator, bytes);
}

void kafka_group_set_creator(struct kafka_group *g, const char *user)
{
    kafka_group_count(g, 0);
    g->creator = xstrdup(user);
    g->dirty = true;
    kafka_group_resize(g, 0, STORED_CREATOR_OVERHEAD + strlen(user));
}

/* ---- admission ---- */

/* Returns true if the share's user may have `n` more, were the pool larger by `margin`. A table has
 * one account, whose part ends where the table's reserve begins. */
static bool has_capacity(const struct fair_pool *pool, const struct fair_share *share, uint64_t n,
                         uint64_t margin)
{
    const struct fair_usage usage = {pool->limit + margin, pool->used, share->of_account->held,
                                     share->held};
    return fair_usage_admits(&usage, &(struct tenant){.user = share->user}, n);
}

bool kafka_group_fits_share(const struct kafka_group *g, size_t bytes, bool is_rebalance)
{
    struct kafka_group_pools *p = g->table->pools;
    if (g->bytes_share == NULL) {
        return true;
    }
    const bool is_new = kafka_group_is_new(g);
    const uint64_t margin = is_rebalance && !is_new ? fair_reserve(p->bytes.limit) : 0;
    struct fair_pool *full = NULL;
    if (is_new && !has_capacity(&p->groups, g->groups_share, 1, 0)) {
        full = &p->groups;
    } else if (!has_capacity(&p->bytes, g->bytes_share, bytes, margin)) {
        full = &p->bytes;
    }
    struct kafka_group_op *op = g->table->op;
    if (full == NULL || (op != NULL && op->allows(op, KAFKA_CHECK_ADMINISTRATOR, ""))) {
        return true;
    }
    full->refusals++;
    kafka_group_report(g, KAFKA_EVENT_OVER_SHARE, NULL);
    return false;
}

/* ---- eviction ---- */

/* The margin is proportional, so the heaviest user is the first. */
static bool nears_share(const struct fair_pool *pool, const struct fair_share *share)
{
    return share != NULL && !has_capacity(pool, share, fair_reserve(share->held), 0);
}

bool kafka_group_nears_share(const struct kafka_group *g)
{
    const struct kafka_group_pools *p = g->table->pools;
    return p != NULL &&
           (nears_share(&p->groups, g->groups_share) || nears_share(&p->bytes, g->bytes_share));
}

static bool heaviest_nears_share(const struct fair_pool *pool)
{
    return pool->used > pool->limit / 2 && nears_share(pool, fair_pool_find_heaviest(pool));
}

bool kafka_groups_near_share(const struct kafka_groups *t)
{
    return t->pools != NULL &&
           (heaviest_nears_share(&t->pools->groups) || heaviest_nears_share(&t->pools->bytes));
}

/* ---- patterns ---- */

bool kafka_steps_admit(struct fair_pool *steps, uint64_t *second, uint64_t now_ms,
                       const struct tenant *caller)
{
    if (*second != now_ms / 1000) {
        *second = now_ms / 1000;
        fair_pool_clear(steps);
    }
    const struct fair_usage usage = fair_pool_usage(steps, caller);
    /* Steps are counted afterward, so another user may have exceeded the whole pool. */
    bool admitted = usage.user < fair_reserve(usage.limit) || fair_usage_admits(&usage, caller, 1);
    steps->refusals += !admitted;
    return admitted;
}

bool kafka_groups_admit_pattern(const struct kafka_groups *t)
{
    struct kafka_group_pools *p = t->pools;
    return p == NULL || t->op->user == NULL ||
           kafka_steps_admit(&p->pattern_steps, &p->pattern_second, t->now_ms,
                             &(struct tenant){.account = t->account, .user = t->op->user});
}

void kafka_groups_count_pattern(const struct kafka_groups *t, size_t steps)
{
    if (t->pools != NULL && t->op->user != NULL) {
        fair_pool_take(&t->pools->pattern_steps, &(struct tenant){t->account, t->op->user, false},
                       steps);
    }
}
