/* What a shard's last recovery (struct shard_recovery) means for its contents. Pure. */
#ifndef SLUICE_MAP_RECOVERY_H
#define SLUICE_MAP_RECOVERY_H

#include "server/state/cluster_map.h"

/* Returns true if a recovery may have lost changes of the shard, which may be NULL. */
static inline bool map_shard_may_have_lost(const struct map_shard *m)
{
    return m != NULL && m->recovery.number > 0 && !m->recovery.complete;
}

/* Returns true if the shard's origin comes from a recovery, and not from a restore. A recovery can
 * also start an unfinished restore again. */
static inline bool map_shard_origin_is_recovery(const struct map_shard *m)
{
    const struct shard_origin *o = &m->origin;
    return o->restored && !o->with_cluster && !o->is_copy && m->recovery.number > 0 &&
           m->recovery.node == 0;
}

#endif
