/* See pool_totals.h. */
#include "proto/util/pool_totals.h"

#include <inttypes.h>
#include <string.h>

#include "proto/util/array.h"
#include "proto/util/lower_bound.h"

static struct fair_pool *find_or_add_total(struct pool_totals *t, const char *name)
{
    size_t at = LOWER_BOUND(i, t->n, strcmp(t->pools[i].name, name) < 0);
    if (at == t->n || strcmp(t->pools[at].name, name) != 0) {
        ARRAY_GROW(t->pools, t->n, t->cap, 16);
        memmove(&t->pools[at + 1], &t->pools[at], (t->n++ - at) * sizeof *t->pools);
        fair_pool_init(&t->pools[at], NULL, name, 0);
    }
    return &t->pools[at];
}

void pool_totals_add(struct pool_totals *totals, const struct fair_pool *pool)
{
    struct fair_pool *total = find_or_add_total(totals, pool->name);
    const uint64_t used = total->used + pool->used; /* includes what no user holds */
    for (size_t i = 0; i < pool->shares.cap; i++) {
        const struct fair_share *share = pool->shares.slots[i].value;
        if (share != NULL && share->of_account != NULL) {
            const struct tenant tenant = {.account = share->account, .user = share->user};
            fair_pool_take(total, &tenant, share->held);
        }
    }
    total->used = used;
    total->limit += min_u64(pool->limit, UINT64_MAX - total->limit);
    total->refusals += pool->refusals;
}

void pool_totals_add_list(struct pool_totals *totals, const struct fair_pools *list)
{
    for (const struct fair_pool *p = LIST_FIRST(list); p != NULL; p = LIST_NEXT(p, others)) {
        pool_totals_add(totals, p);
    }
}

void pool_totals_merge(struct pool_totals *totals, struct pool_totals *from)
{
    for (size_t i = 0; i < from->n; i++) {
        pool_totals_add(totals, &from->pools[i]);
    }
    pool_totals_free(from);
}

static uint64_t get_heaviest_amount(const struct fair_pool *pool)
{
    const struct fair_share *share = fair_pool_find_heaviest(pool);
    return share != NULL ? share->held : 0;
}

/* X("name", "type", value for the pool `p`, "help") */
#define POOL_METRICS(X) \
    X("used", "gauge", p->used, "Use of a pool that users share, in bytes or items.") \
    X("limit", "gauge", p->limit, "Size of the pool, without the administrators' reserve.") \
    X("heaviest_user_used", "gauge", get_heaviest_amount(p), \
      "The most that one user holds of the pool.") \
    X("refusals_total", "counter", p->refusals, "Work that the pool refused or delayed.")

void pool_totals_print(const struct pool_totals *totals, struct strbuf *out)
{
#define X(metric, type, value, help) \
    strbuf_puts(out, "# HELP sluice_pool_" metric " " help "\n"); \
    strbuf_puts(out, "# TYPE sluice_pool_" metric " " type "\n"); \
    for (size_t i = 0; i < totals->n; i++) { \
        const struct fair_pool *p = &totals->pools[i]; \
        strbuf_printf(out, "sluice_pool_" metric "{pool=\"%s\"} %" PRIu64 "\n", p->name, value); \
    }
    POOL_METRICS(X)
#undef X
}

void pool_totals_free(struct pool_totals *totals)
{
    for (size_t i = 0; i < totals->n; i++) {
        fair_pool_deinit(&totals->pools[i]);
    }
    free(totals->pools);
    *totals = (struct pool_totals){0};
}
