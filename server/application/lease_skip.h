/* lease_skip.h: moves one checkpoint past records that cannot be read. */
#ifndef SLUICE_LEASE_SKIP_H
#define SLUICE_LEASE_SKIP_H

#include "server/application/leases.h"

/* Returns true if an APPLICATION_RESET asks for a skip. Earlier releases refuse such a request. */
static inline bool lease_skip_is_requested(const Sluice__Position *to)
{
    return to != NULL && to->kind == SLUICE__POSITION__KIND__AT_OFFSET && to->stream_id.len == 16;
}

/* Moves the checkpoint of the shard that `to` names forward to its offset, and makes the holder
 * restart there. `to->time_ms` is the Lease.checkpoint_ms that the caller has seen. The run and the
 * checkpoint's note stay, so nothing is repeated. Returns 0, or a code with a message in *err. */
int lease_skip(struct leases *t, const Sluice__Position *to, uint64_t wall_ms, const char **err);

#endif
