/* tier_guard.h: a shard's part in backing up records before they are removed. On its leader. */
#ifndef SLUICE_TIER_GUARD_H
#define SLUICE_TIER_GUARD_H

#include "server/shard/shard.h"

/* The `reshard` of the CLOSE entry with which a deleted stream's shard ends. */
#define SHARD_RESHARD_DELETION UINT64_MAX

/* Returns true if readers may learn that the shard is closed. Those of a deleted stream would take
 * that for its regular end, so they wait until the replica is removed. */
static inline bool shard_shows_closed(const struct shard *s)
{
    return s->state.closed && s->state.reshard != SHARD_RESHARD_DELETION;
}

/* Returns true if the shard must close, so that the backup can capture a deleted stream's end. */
bool tier_closes_for_deletion(const struct shard *s, const struct map_shard *m);

/* Returns true if a trim up to r->u.cut.offset has to wait for a restore point. `resume` then gets
 * the request once there is one, or if it has `force` and the store is paused or down. Otherwise
 * the request fails: with REFUSED in such an outage, with BUSY after POINT_WAIT_MS, or because this
 * replica has ceased to lead. */
bool tier_holds_trim(struct shard *s, struct request *r,
                     void (*resume)(struct shard *s, struct request *r));

/* Refuses the trim of a compacted copy, and returns true, if the backup lacks some of the copy's
 * records and is paused or behind. */
bool tier_refuses_copy_trim(struct shard *s, struct request *r);

/* Counts and logs the records before `to` that are being removed and are not in the backup. */
void tier_count_missed(struct shard *s, uint64_t to);

#endif
