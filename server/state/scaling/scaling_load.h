/* scaling_load.h: the reported load of a stream's open shards, and the boundaries that divide it.
 * Loads are in thousandths of one shard's limit. No I/O. */
#ifndef SLUICE_SCALING_LOAD_H
#define SLUICE_SCALING_LOAD_H

#include "server/state/cluster_map.h"

enum {
    SCALING_LIMIT_PERMILLE = 1000,
    SCALING_KEY_PERMILLE = 500 /* a key with more than this share dominates its shard */
};

struct scaling_shard {
    const struct map_shard *shard;
    bool known;             /* the shard's leader has reported its load */
    bool throttling;        /* it has refused puts in the last seconds */
    uint64_t observed_ms;   /* how long that leader has observed it */
    uint32_t load_permille; /* the average load, including throttled writes */
    uint32_t rest_permille; /* the part of it that a split can move */
    uint32_t key_permille;  /* the hottest key's share of the load */
    /* The shard is overloaded if the first of these is not 0 (server/shard/overload.h). */
    uint32_t overload_permille, overload_s;
    /* What was accepted. The records exclude those that only the byte limit counts. */
    uint64_t accepted_bytes_per_s, accepted_records_per_s;
    struct hash128 cuts[HEAT_REPORTED_CUTS]; /* they divide the load into n_cuts + 1 equal parts */
    unsigned n_cuts;
};

/* Returns the load that shards should be provided for. Throttled writes do not count, because a
 * client may repeat them any number of times. Nor does load above the limit that has not lasted, or
 * that belongs to one key. */
uint32_t scaling_load_demand(const struct scaling_shard *x, struct write_limits limits);
/* Returns the shard's share of all hash keys, from 0 to 1. */
double scaling_load_width(const struct scaling_shard *x);

/* Returns the key below which `share` of the shard's load lies. It is a valid split point, unless
 * the shard has a single key. */
struct hash128 scaling_load_cut(const struct scaling_shard *x, double share);
/* Likewise for `part` of `parts` ranges of equal width. */
struct hash128 scaling_load_cut_by_width(const struct scaling_shard *x, unsigned part,
                                         unsigned parts);

/* Raises each parts[i] by at most `more_max`, until they add up to `total`. The heaviest part is as
 * light as possible afterwards. A weight of 0 gets nothing. */
void scaling_load_apportion(const double *weights, unsigned *parts, unsigned n, uint64_t total,
                            unsigned more_max);
/* Joins n shards into `count` groups of similar weight. Sets joined[i] if shard i is in the group
 * of the previous shard. */
void scaling_load_group(const double *weights, unsigned n, unsigned count, bool *joined);
/* Stores the boundaries that give n shards equal parts of their weight, and returns their number,
 * which is at most n - 1. A boundary that is nearly right stays. */
unsigned scaling_load_balance(const struct scaling_shard *shards, const double *weights, unsigned n,
                              struct hash128 *out);

#endif
