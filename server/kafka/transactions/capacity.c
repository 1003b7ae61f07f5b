/* See capacity.h. */
#include "server/kafka/transactions/capacity.h"

#include "server/kafka/groups/shares.h"
#include "server/shard/items.h"

enum {
    ID_COST = 256,
    ID_BYTE_COST = 3, /* so that the ids of a full table fit one reply */
    PARTICIPANT_COST = 48,
    EXPIRIES_MAX = 1000 /* in one batch */
};

_Static_assert((KAFKA_TABLE_ID_BYTES + KAFKA_TABLE_PARTICIPANT_BYTES) / 2 * 3 <
                   ITEMS_KAFKA_BYTES_MAX,
               "the shard stores all that the pools admit");

void kafka_transaction_pools_init(struct kafka_transaction_pools *p, struct fair_pools *list)
{
    fair_pool_init(&p->id_bytes, list, "kafka_transactional_id_bytes", KAFKA_TABLE_ID_BYTES);
    fair_pool_init(&p->participant_bytes, list, "kafka_participant_bytes",
                   KAFKA_TABLE_PARTICIPANT_BYTES);
    fair_pool_init(&p->list_steps, list, "kafka_transaction_list_steps", KAFKA_LIST_STEPS_PER_S);
}

void kafka_transaction_pools_deinit(struct kafka_transaction_pools *p)
{
    fair_pool_deinit(&p->id_bytes);
    fair_pool_deinit(&p->participant_bytes);
    fair_pool_deinit(&p->list_steps);
}

size_t kafka_id_cost(const char *id)
{
    return ID_COST + ID_BYTE_COST * strlen(id);
}

size_t kafka_participant_cost(const struct kafka_participant *p)
{
    return PARTICIPANT_COST + (p->group != NULL ? strlen(p->group) : 0);
}

/* ---- idle ids ---- */

/* Returns the first id from `x` on if it has been idle for the period, or else NULL. It skips ids
 * whose time came from a clock that was ahead. */
static struct kafka_transaction *find_idle(struct kafka_transaction *x, uint64_t period_ms)
{
    while (x != NULL && x->active_ms > x->table->wall_ms) {
        x = TAILQ_NEXT(x, by_phase);
    }
    return x != NULL && x->active_ms + period_ms <= x->table->expiry_ms ? x : NULL;
}

void kafka_transactions_expire(struct kafka_transactions *t)
{
    struct kafka_transaction *x = find_idle(TAILQ_FIRST(&t->idle), KAFKA_ID_RETENTION_MS);
    for (unsigned n = 0; x != NULL && n < EXPIRIES_MAX; n++) {
        struct kafka_transaction *next = find_idle(TAILQ_NEXT(x, by_phase), KAFKA_ID_RETENTION_MS);
        kafka_transaction_delete(x);
        x = next;
    }
    t->must_write = true;
}

/* Evicts the longest idle id of the users who hold at least as much as the caller. */
static bool evict_id(struct kafka_transactions *t, const struct tenant *caller)
{
    const uint64_t held = fair_pool_usage(&t->pools->id_bytes, caller).user;
    struct kafka_transaction *x = find_idle(TAILQ_FIRST(&t->idle), KAFKA_ID_EVICTABLE_MS);
    while (x != NULL && x->id_share != NULL && x->id_share->held < held) {
        x = find_idle(TAILQ_NEXT(x, by_phase), KAFKA_ID_EVICTABLE_MS);
    }
    if (x == NULL) {
        return false;
    }
    kafka_transaction_report(x, KAFKA_TRANSACTION_EVICTED);
    kafka_transaction_delete(x);
    return true;
}

/* ---- admission ---- */

bool kafka_transactions_admit_id(struct kafka_transactions *t, struct kafka_group_op *op,
                                 const char *id)
{
    struct fair_pool *pool = &t->pools->id_bytes;
    struct tenant caller = {.account = t->account, .user = op->user};
    do {
        if (fair_pool_admits(pool, &caller, kafka_id_cost(id))) {
            return true;
        }
    } while (t->removals.n < EXPIRIES_MAX && evict_id(t, &caller));
    caller.administrator = op->allows(op, KAFKA_CHECK_ADMINISTRATOR, "");
    bool admitted = fair_pool_admits(pool, &caller, kafka_id_cost(id));
    pool->refusals += !admitted;
    return admitted;
}

bool kafka_transaction_admits_bytes(const struct kafka_transaction *x, size_t bytes)
{
    struct fair_pool *pool = &x->table->pools->participant_bytes;
    const struct tenant user = {.account = x->table->account, .user = x->user};
    bool admitted = fair_pool_admits(pool, &user, bytes);
    pool->refusals += !admitted;
    return admitted;
}

bool kafka_transactions_admit_list(const struct kafka_transactions *t, const char *user)
{
    struct kafka_transaction_pools *p = t->pools;
    return kafka_steps_admit(&p->list_steps, &p->list_second, t->now_ms,
                             &(struct tenant){.account = t->account, .user = user});
}

void kafka_transactions_count_list(const struct kafka_transactions *t, const char *user,
                                   size_t steps)
{
    const struct tenant caller = {.account = t->account, .user = user};
    fair_pool_take(&t->pools->list_steps, &caller, steps);
}
