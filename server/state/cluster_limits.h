/* The most streams and shards of a cluster. Both counts include those of internal streams.
 *
 * The state machine enforces them, so they follow the feature level: a node of an earlier release
 * would refuse the same entries, and could not read the snapshot of a larger cluster. */
#ifndef SLUICE_STATE_CLUSTER_LIMITS_H
#define SLUICE_STATE_CLUSTER_LIMITS_H

#include "proto/feature_levels.h"

enum { CLUSTER_STREAMS_MAX = 50000, CLUSTER_SHARDS_MAX = 200000 };
/* Below FEATURE_LEVEL_LARGE_CLUSTERS. */
enum { CLUSTER_STREAMS_MAX_EARLIER = 10000, CLUSTER_SHARDS_MAX_EARLIER = 60000 };

static inline unsigned cluster_stream_limit(unsigned level)
{
    return level >= FEATURE_LEVEL_LARGE_CLUSTERS ? CLUSTER_STREAMS_MAX
                                                 : CLUSTER_STREAMS_MAX_EARLIER;
}

static inline unsigned cluster_shard_limit(unsigned level)
{
    return level >= FEATURE_LEVEL_LARGE_CLUSTERS ? CLUSTER_SHARDS_MAX : CLUSTER_SHARDS_MAX_EARLIER;
}

#endif
