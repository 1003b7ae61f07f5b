/* stream_quota.h: how a stream counts toward the quotas of its account and its creator. Pure.
 *
 * From feature level 15, the `u8 on_demand` of STREAM_CREATE and of snapshots is
 *   u8 flags (1 on demand, 16 admits tombstones, 32 and 64 whose excess, 128 has a creator)
 *   | [text creator] */
#ifndef SLUICE_STATE_STREAM_QUOTA_H
#define SLUICE_STATE_STREAM_QUOTA_H

#include "proto/util/err.h"
#include "server/state/controller_machine.h"
#include "server/state/accounts/quota_state.h"

void stream_flags_encode(bool on_demand, enum storage_excess excess, const char *creator,
                         struct out_buffer *out);
enum storage_excess stream_flags_decode(bool *on_demand, char creator[CREATOR_SIZE],
                                        struct cursor *c);
/* Returns true for a name that a user or "role/NAME" can have. */
bool stream_creator_is_valid(const char *name);

/* Returns the open shards that the stream has once all accepted changes are complete. Streams of
 * items, compacted copies and automatic dead-letter streams count as 0, so that a quota stops no
 * consumer, compaction or query. */
uint64_t stream_quota_shards(const struct map_stream *s);
/* Returns true if a storage quota refuses puts to the stream. A query's state and a compacted copy
 * must remain writable, because writing them is what frees their space. */
bool stream_quota_guards_puts(const struct map_stream *s);

/* Returns how many more shards the creator ("" if none) and the account may have, or UINT64_MAX.
 * Fills `err` if that is less than `wanted`. */
uint64_t shard_quota_available(const struct controller_machine *m, const char *account,
                               const char *creator, uint64_t wanted, char err[ERR_MAX]);
/* Predicts from a map whether `wanted` more shards are admitted. Fills `err` if not. */
bool shard_quota_fits(const struct cluster_map *map, const char *account, const char *creator,
                      uint64_t wanted, char err[ERR_MAX]);
/* Returns for how many shards an on-demand stream with raised limits may use capacity. All such
 * streams of a creator or an account get equal parts of what its quota has left. */
uint32_t shard_quota_raised_share(const struct cluster_map *map, const struct map_stream *s,
                                  const struct settings *settings, uint64_t now_ms);
/* Returns false and fills `err` if the entry would add shards above a quota. */
bool shard_quota_admits(const struct controller_machine *m, const struct controller_entry *e,
                        char err[ERR_MAX]);

/* Applies STREAM_EXCESS. */
int machine_stream_excess(struct controller_machine *m, const struct controller_entry *e);
/* Deletes the quota of the user or role that an applied entry has deleted. */
void machine_quota_forget(struct controller_machine *m, const struct access_entry *deletion);

#endif
