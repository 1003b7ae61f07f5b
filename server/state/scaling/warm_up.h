/* warm_up.h: decides whether a stream may split for its warm throughput while Kafka clients pause
 * its scaling. A warm-up that was just accepted, or is still splitting, may finish. Any other one
 * waits, because an upgrade, a higher quota or lower shard limits must not move keys. */
#ifndef SLUICE_WARM_UP_H
#define SLUICE_WARM_UP_H

#include "server/state/cluster_map.h"
#include "server/state/map/map_scaling.h"

enum { WARM_UP_GAP_MS = 30000 }; /* longest time before each split; it covers a failover */

/* Returns true if missing warm throughput must wait for the end of the pause. From feature level
 * 16, a request for more warm throughput also sets split_ms. */
static inline bool warm_up_must_wait(const struct map_stream *s, const struct settings *settings,
                                     uint64_t now_ms)
{
    uint64_t split_ms = s->scaling != NULL ? s->scaling->split_ms : 0;
    return now_ms < map_scaling_pause_end_ms(s, settings) && now_ms >= split_ms + WARM_UP_GAP_MS;
}

#endif
