/* map_partitions.h: looks up Kafka's partitions and offsets in a cluster map. Pure.
 *
 * A partition is a chain of shards, and Kafka's offset is a shard's base plus its own offset. A
 * stream has `n_partitions` of them; that number never falls. A partition without an open shard is
 * idle. It may have no shards at all, and then begins and ends at its `end`. A restore or an
 * expired shard leaves a gap between two shards.
 *
 * A map may be old: a shard that it shows as open may have been closed and continued since. */
#ifndef SLUICE_MAP_PARTITIONS_H
#define SLUICE_MAP_PARTITIONS_H

#include "server/state/cluster_map.h"

/* Returns the partition, or NULL if the stream has none with that number. */
const struct map_partition *map_partition(const struct map_stream *s, int64_t number);
/* Returns the newest shard, open or closed, or NULL if none exists. */
const struct map_shard *map_partition_last(const struct map_partition *p);
bool map_partition_is_idle(const struct map_partition *p);
/* Returns the shard to write to, or NULL if the partition is idle or that shard has no base yet. */
const struct map_shard *map_partition_open_shard(const struct map_partition *p);
/* Returns the shard that has the partition's end: the one with a base that has not ended. Returns
 * NULL if all have ended; the partition then ends at p->end. */
const struct map_shard *map_partition_end_shard(const struct map_partition *p);
/* Returns the end offset that clients are given, if map_partition_end_shard() has `shard_end`
 * records; pass 0 if there is no such shard. Until a record follows a restore's jump, this is the
 * offset before the jump, which consumers can reach. */
uint64_t map_partition_reported_end(const struct map_stream *s, const struct map_partition *p,
                                    uint64_t shard_end);
/* Returns the oldest shard's base, or p->end. That shard may have trimmed later records, too. */
uint64_t map_partition_start(const struct map_partition *p);
/* Returns the shard with the first record at or after a Kafka offset, and sets *shard_offset. That
 * is 0 for an offset in a gap or before the start, and may be past the end of a shard that has not
 * ended. The shard has a base. Returns NULL if all shards have ended at or before the offset. */
const struct map_shard *map_partition_locate(const struct map_partition *p, uint64_t offset,
                                             uint64_t *shard_offset);

/* Returns true if the shard has a partition, and is not that partition's first shard. */
bool map_shard_has_predecessor(const struct map_shard *shard);
/* Returns the partition's previous shard, which need not be a parent. Returns NULL if there was
 * none, or if it has expired. It has ended when the shard's parents have. */
const struct map_shard *map_shard_predecessor(const struct map_shard *shard);
/* Returns the nearest earlier shard of the partition that still exists, or NULL. */
const struct map_shard *map_shard_earlier(const struct map_shard *shard);

/* Builds the partitions' lists of shards, for cluster_map_add(). */
void map_partitions_index(struct map_stream *s);

#endif
