/* The gauges of open transactions. They come from the shards' leaders, so that they also name a
 * transaction whose coordinator is unavailable. */
#ifndef SLUICE_NODE_TRANSACTION_METRICS_H
#define SLUICE_NODE_TRANSACTION_METRICS_H

#include "server/shard/transactions.h"
#include "server/state/cluster_map.h"

struct lane;

enum {
    TRANSACTION_DELAYS_MAX = 16,
    TRANSACTION_DELAY_MIN_MS = 10000 /* short transactions must not create a time series each */
};

/* A stream's oldest open transaction that has records. */
struct transaction_delay {
    char account[16], stream[NAME_MAX_LEN + 1];
    char label[2 * TRANSACTIONAL_ID_MAX + 1]; /* the id, escaped for Prometheus */
    uint64_t age_ms;
};

struct transaction_metrics {
    uint64_t open, unstable, most_ranges;
    struct transaction_delay delays[TRANSACTION_DELAYS_MAX]; /* the longest ones */
    size_t n_delays;
};

/* Adds the shards that the lane leads. */
void transaction_metrics_collect(struct transaction_metrics *m, const struct lane *l);
void transaction_metrics_merge(struct transaction_metrics *sum,
                               const struct transaction_metrics *part);

#endif
