/* partition_chains.h: assigns a stream's shards to Kafka partitions, in the controller's machine.
 * Pure. Except for partition_chains_begin(), the functions ignore a stream without partitions.
 *
 * K1: a shard gets its base only when its predecessor has ended, and no base ever changes. */
#ifndef SLUICE_PARTITION_CHAINS_H
#define SLUICE_PARTITION_CHAINS_H

#include "proto/util/cursor.h"
#include "server/state/cluster_map.h"

/* Assigns all shards in the order of their creation, unless the stream is hidden or already has
 * partitions. */
void partition_chains_begin(struct map_stream *s);
/* Assigns a child whose reshard was decided in the map of that version. A child that begins at its
 * parent's first hash key continues that parent. Another continues an idle partition, preferably a
 * wanted one, or else adds one. */
void partition_chains_attach(struct map_stream *s, struct map_shard *child, uint64_t version);
/* Records the end of a shard, which is the base of its successor. */
void partition_chains_end(struct map_stream *s, const struct map_shard *ended);

/* Adds idle, wanted partitions until there are `count`. */
void partition_chains_grow(struct map_stream *s, uint32_t count, uint64_t version);
/* Marks the partition as wanted, if it is idle. */
void partition_chains_want(struct map_stream *s, uint32_t partition);
/* Returns the wanted partition that the next split continues, or NULL. */
const struct map_partition *partition_chains_next_wanted(const struct map_stream *s);
/* Returns the number of splits that should begin now, for wanted partitions. */
unsigned partition_chains_splits_needed(const struct map_stream *s);
/* Returns the number of splits that can begin now without raising the number of partitions above
 * both `limit` and its present value. */
unsigned partition_chains_splits_allowed(const struct map_stream *s, uint32_t limit);

/* Encode and decode the partitions of a stream that has its shards, for snapshots:
 *
 *   u8 flags (1 distribution KAFKA; level 16: 2 restores)
 *   | [flag 2: u64 restore_number | u32 restored_below | u32 replacing_below]
 *   | u64 scaling_paused_until_ms | u64 first_base | u32 partitions
 *   | each: u32 last_shard | u8 wanted | u64 end | u64 added_version
 *   | unless there are none, each shard that is not coming:
 *     u32 partition | u32 predecessor | u8 has_base | u8 superseded | u8 kafka_producers
 *     | u64 base */
void partition_chains_encode(const struct map_stream *s, struct out_buffer *out);
void partition_chains_decode(struct map_stream *s, struct cursor *c);

#endif
