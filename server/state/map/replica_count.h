/* replica_count.h: how many replicas a stream wants, and how many it can have now. Pure.
 *
 * map_stream.replicas is the count that the stream has obtained: the reconciler brings every shard
 * to it. The wanted count is higher while the cluster has too few nodes. If none is recorded, an
 * ordinary stream wants what it has, and an internal stream what its kind specifies
 * (proto/internal_stream.h). `setting` is the value of the setting `replicas`.
 *
 * Replicas that the reconciler has added never block a drain. Otherwise a small cluster could not
 * replace a machine by adding a node and draining another.
 *
 * A Raft group of two stops with either member, whereas a Kafka topic with two replicas does not.
 * Such a topic therefore has a spare replica: it wants three replicas while the cluster has three
 * nodes, and otherwise two. */
#ifndef SLUICE_STATE_REPLICA_COUNT_H
#define SLUICE_STATE_REPLICA_COUNT_H

#include "server/state/cluster_map.h"

enum { REPLICAS_WITHOUT_SPARE = 2, REPLICAS_WITH_SPARE = 3 };

/* Convert a wanted count to and from its value in entries and snapshots. From feature level 16,
 * 0x83 means three replicas of which one is a spare. The caller validates the decoded count. */
uint8_t replica_count_encode_wanted(uint32_t wanted, bool spare);
uint32_t replica_count_decode_wanted(uint32_t encoded, bool *spare);
/* Returns a count of the stream's replicas without its spare. Kafka clients see this number. */
uint32_t replica_count_without_spare(const struct map_stream *s, uint32_t count);

/* Returns true if a stream may have these counts. `wanted` may be 0. */
bool replica_count_is_valid(uint32_t replicas, uint32_t wanted);
/* Returns the number of nodes that can hold replicas, including those that are down. */
unsigned replica_count_nodes(const struct cluster_map *map);
/* Returns the count that the stream wants. It is never below s->replicas. */
uint32_t replica_count_wanted(const struct cluster_map *map, const struct map_stream *s,
                              uint64_t setting);
/* Returns the count below which the stream's shards are under-replicated. This is the wanted count,
 * except on a single node, which is not expected to replicate. */
uint32_t replica_count_required(const struct cluster_map *map, const struct map_stream *s,
                                uint64_t setting);
/* Returns the count that the stream had when it was created or restored, or that was requested for
 * it since. It is never above s->replicas. */
uint32_t replica_count_least(const struct map_stream *s);
/* Returns the number of nodes that a drain must leave for the stream. It is 0 for a stream that
 * follows another one. */
uint32_t replica_count_nodes_needed(const struct map_stream *s, uint64_t setting);
/* Returns true if the `nodes_up` nodes that accept replicas are all that are not draining. */
bool replica_count_all_up(const struct cluster_map *map, unsigned nodes_up);
/* Returns true if lower counts would let the drains finish: all remaining nodes are up, and no
 * stream needs more. */
bool replica_count_may_shrink(const struct cluster_map *map, uint64_t setting, unsigned nodes_up);
/* Returns the value that s->replicas should have while `nodes_up` nodes accept replicas. */
uint32_t replica_count_target(const struct cluster_map *map, const struct map_stream *s,
                              uint64_t setting, unsigned nodes_up, bool may_shrink);
/* Returns the wanted count to record for a restored stream, from its counts in the backup. */
uint32_t replica_count_to_restore(const char *name, uint32_t replicas, uint32_t wanted);

/* Returns the number of the shard's replicas that are neither joining nor leaving. */
unsigned replica_count_settled(const struct map_shard *s);
/* Lists the nodes of the settled replicas, the preferred leader first. Returns their number. */
unsigned replica_count_list_settled(const struct map_shard *s, uint32_t nodes[REPLICAS_MAX]);
/* Returns the number of the stream's shards that do not have exactly s->replicas replicas, all of
 * them settled. */
unsigned replica_count_pending_shards(const struct map_stream *s);
/* Marks the replicas that a quorum can have bypassed with `lost`, which the map is about to drop
 * before its removal from the group is confirmed. */
void replica_count_doubt_others(struct map_shard *s, const struct map_replica *lost);

/* Returns the replicas that must be in sync for Kafka's writes with acks=all, or 0 if the stream's
 * min.insync.replicas requires no more than a majority. */
uint32_t replica_count_in_sync(const struct cluster_map *map, const struct map_stream *s);

#endif
