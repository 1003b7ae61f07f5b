/* The metrics of the memory budget. */
#ifndef SLUICE_MEMORY_STATS_H
#define SLUICE_MEMORY_STATS_H

#include "proto/util/strbuf.h"
#include "server/memory_budget.h"

struct lane;
struct node_memory;
struct node_metrics;

struct memory_stats {
    struct memory_budget budget;
    uint64_t used[MEMORY_SHARE_COUNT];
};

/* Returns the memory of a lane that no other metric reports. Runs on that lane. */
struct memory_stats memory_stats_of_lane(const struct lane *l);
void memory_stats_add(struct memory_stats *sum, const struct memory_stats *part);
/* Adds the node's counters and its other metrics to the sum of all lanes. Runs on lane 0. */
void memory_stats_complete(struct memory_stats *stats, const struct node_memory *m,
                           const struct node_metrics *sum);
/* Appends the Prometheus text. If `stats` is NULL, all values are 0. */
void memory_stats_print(const struct memory_stats *stats, struct strbuf *out);

#endif
