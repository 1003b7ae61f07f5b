/* The names of the consumer groups and transactions in a replica, for a recovery's preview. */
#ifndef SLUICE_NODE_REPLICA_NAMES_H
#define SLUICE_NODE_REPLICA_NAMES_H

#include "server/shard/shard_state.h"
#include "server/state/cluster_map.h"
#include "sluice.pb-c.h"

enum { REPLICA_NAMES_MAX = 100 }; /* of each kind */

/* Sets out->groups to the groups of a group coordinator. Sets out->transactions to the ids of a
 * transaction coordinator, any of which may have had a later transaction, or to the ids that are
 * open in a shard with records. The names are valid UTF-8, and `out` owns them and their arrays. */
void replica_names_collect(const struct map_stream *stream, const struct shard_state *state,
                           Sluice__ReplicaCopy *out);

#endif
