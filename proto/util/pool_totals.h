/* pool_totals.h: copies of fair pools, summed by name, for reports and metrics. Totals share no
 * memory with their pools, so they can be handed to another thread. */
#ifndef SLUICE_UTIL_POOL_TOTALS_H
#define SLUICE_UTIL_POOL_TOTALS_H

#include "proto/util/fair_pool.h"
#include "proto/util/strbuf.h"

/* All zero bytes are empty totals. */
struct pool_totals {
    struct fair_pool *pools; /* sorted by name */
    size_t n, cap;
};

/* Adds the pool's limit, use, refusals and shares to the total with its name. */
void pool_totals_add(struct pool_totals *totals, const struct fair_pool *pool);
void pool_totals_add_list(struct pool_totals *totals, const struct fair_pools *list);
/* Adds `from`, and frees it. */
void pool_totals_merge(struct pool_totals *totals, struct pool_totals *from);
/* Appends the sluice_pool_* metrics in the Prometheus text format. */
void pool_totals_print(const struct pool_totals *totals, struct strbuf *out);
void pool_totals_free(struct pool_totals *totals);

#endif
