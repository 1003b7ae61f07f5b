/* shard_origin.h: the encoding of a restored shard's origin, and the delay with which its records
 * expire. Pure.
 *
 *   origin = u8 kind (0 none, 1 restored, 2 with the cluster) + flags (4 delay, 8 copy)
 *            | unless 0: place (backup_entry.h) | u64 end | u64 captured_ms
 *            | [flag 4: u64 expiry_delay_ms] | [flag 8: 16 B id of the source]
 *
 * The flags need feature level 15. Time in which a record existed only in the backup does not count
 * toward its retention period. */
#ifndef SLUICE_SHARD_ORIGIN_H
#define SLUICE_SHARD_ORIGIN_H

#include "server/state/restore/backup_entry.h"

void shard_origin_encode(const struct shard_origin *o, struct out_buffer *out);
void shard_origin_decode(struct shard_origin *o, struct cursor *c);

/* Sets the delay of a shard whose origin has just replaced `previous`. `e` is the shard's entry in
 * the backup, or NULL. */
void shard_origin_set_delay(struct map_shard *shard, const struct map_stream *s,
                            const struct shard_origin *previous, const struct backup_entry *e,
                            uint64_t now_ms);
/* Returns by how much to lower `horizon_ms`, the time before which records expire. The result is 0
 * once the horizon has passed the restore, so that an open shard's later records expire on time. */
uint64_t shard_origin_delay_at(const struct shard_origin *o, uint64_t horizon_ms);
/* Returns the longest such delay among the stream's shards. */
uint64_t map_stream_delay_at(const struct map_stream *s, uint64_t horizon_ms);
/* Returns the time from which the retention period of an ended shard itself is counted. */
uint64_t map_shard_retained_from(const struct map_shard *shard);

#endif
