/* Finds the compacted copy of a stream, and the settings of its compaction, in a cluster map. Pure.
 *
 * The copy is the hidden stream ">compact:ID" in the same account, where ID is the source's id in
 * hex. Shard `partition % n_shards` holds a partition. A *partitioned* copy has a shard for every
 * partition that has ever had a shard itself. The shards of other copies never change. */
#ifndef SLUICE_MAP_COMPACTION_H
#define SLUICE_MAP_COMPACTION_H

#include "proto/compaction.h"
#include "proto/feature_levels.h"
#include "proto/internal_stream.h"
#include "server/state/cluster_map.h"

enum { COPY_SHARED_SHARDS_MAX = 8 }; /* of a copy that is not partitioned */

/* Returns true if the stream's cleanup policy asks for compaction. */
bool map_stream_compacts(const struct cluster_map *m, const struct map_stream *s);
/* Returns true if the policy is "compact,delete" without COMPACTION_MARKER. */
bool map_compaction_is_deferred(const struct map_stream *s);
/* Returns the stream's copy, or NULL if it has none. */
const struct map_stream *map_stream_copy(const struct cluster_map *m, const struct map_stream *s);
/* Returns the stream whose copy has this name, or NULL. The copy need not exist. */
const struct map_stream *map_copy_source(const struct cluster_map *m, const char *account,
                                         const char *name);
/* Returns the name of the stream whose copy this is, or "". */
const char *map_copy_source_name(const struct cluster_map *m, const struct map_stream *s);
/* Reads the source's id from a copy's name. Returns false if it is another stream's name. */
bool map_copy_source_id(const char *name, uint8_t id[16]);
bool map_is_partitioned_copy(const struct map_stream *s);
/* Returns the stream's copy if that is partitioned, or else NULL. */
const struct map_stream *map_partitioned_copy(const struct cluster_map *m,
                                              const struct map_stream *s);
/* Returns how many of the stream's shards count neither toward limits nor as usage. A partitioned
 * copy counts as one shard. */
unsigned map_uncounted_shards(const struct map_stream *s);
/* Returns the id under which a stream is excluded from the object store. A copy follows its
 * source. */
const uint8_t *map_stream_store_id(const struct cluster_map *m, const struct map_stream *s);
/* Returns the stream's topic settings, with defaults for those that are missing or invalid. */
struct compaction_settings map_compaction_settings(const struct map_stream *s);

#endif
