/* Reads a stream's limits for the timestamps of records from its topic settings. Pure. */
#ifndef SLUICE_MAP_TIMESTAMPS_H
#define SLUICE_MAP_TIMESTAMPS_H

#include "server/state/cluster_map.h"

/* Return how far a timestamp may be in the past or the future, or -1 if the stream has no valid
 * setting for it. */
int64_t map_timestamp_before_ms(const struct map_stream *s);
int64_t map_timestamp_after_ms(const struct map_stream *s);
/* Returns true if the stream's setting allows a timestamp that is `ahead_ms` in the future, which
 * needs feature level 15. `m` may be NULL. */
bool map_allows_timestamp_ahead(const struct cluster_map *m, const uint8_t stream_id[16],
                                uint64_t ahead_ms);

#endif
