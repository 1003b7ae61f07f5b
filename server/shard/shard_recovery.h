/* shard_recovery.h: a replica's part in an operator's recovery (server/control/recovery). */
#ifndef SLUICE_SHARD_RECOVERY_H
#define SLUICE_SHARD_RECOVERY_H

#include "raft/group_recover.h"
#include "server/shard/shard.h"

/* Builds the state that the replica would have if it took over, and returns the last entry that it
 * would keep. Entries of earlier terms are void from `superseded` on, unless that is zero. The
 * replica must be at rest, and the caller deinitializes `state`. */
struct group_log_end shard_recovery_predict(struct shard *s, const struct map_shard *m,
                                            struct group_log_end superseded,
                                            struct shard_state *state);
/* Returns true if the map has chosen this replica to take over, and it has yet to do so. */
bool shard_recovery_is_due(const struct shard *s);
/* Takes over if that is due. Returns true if it must be called again on the next tick. */
bool shard_recovery_step(struct shard *s);

#endif
