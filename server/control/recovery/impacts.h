/* impacts.h: names what depends on the shards of a recovery, and how to repair it. Pure. */
#ifndef SLUICE_RECOVERY_IMPACTS_H
#define SLUICE_RECOVERY_IMPACTS_H

#include "server/state/cluster_map.h"
#include "sluice.pb-c.h"

enum { RECOVERY_IMPACT_BYTES_MAX = 1 << 20 }; /* about 2,500 impacts */

/* Appends the impacts of the reply's shards that are not complete, on the heap, as if they were
 * unpacked. Returns false if the limit has cut the list short. */
bool recovery_add_impacts(const struct cluster_map *map, Sluice__ClusterRecoverReply *reply);

#endif
