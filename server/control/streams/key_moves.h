/* key_moves.h: refuses requests that would move the keys of a compacted stream. A moved key leaves
 * its value in the previous partition, where no later tombstone removes it.
 *
 * The requests of Kafka's and AWS's APIs have `force`. Nodes of release 0.6.0 do not set it, so
 * nothing is refused below FEATURE_LEVEL_SAFE_DEFAULTS. Compaction together with distribution AUTO
 * is INVALID at every level, even with `force`. The functions return 0, or an error code and fill
 * the call's reason. */
#ifndef SLUICE_KEY_MOVES_H
#define SLUICE_KEY_MOVES_H

#include "server/control/controller_impl.h"

int key_moves_check_creation(struct call *call, const Sluice__StreamCreate *m);
/* Checks a valid split, merge, or change of the number of shards or partitions. */
int key_moves_check_reshard(struct call *call, const Sluice__StreamReshard *m,
                            const struct map_stream *s);
/* Checks a change of the cleanup policy, distribution, warm throughput or maximum of shards. */
int key_moves_check_update(struct call *call, const Sluice__StreamUpdate *m,
                           const struct map_stream *s);

#endif
