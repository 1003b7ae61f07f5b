/* shard_freeze.h: a shard accepts no writes during and after a handover of its cluster.
 *
 * A leader refuses them from the moment its map shows the freeze, and proposes a HANDOVER entry. No
 * write follows that entry, which also binds later leaders whose maps are older (M2). */
#ifndef SLUICE_SHARD_FREEZE_H
#define SLUICE_SHARD_FREEZE_H

#include "proto/base.h"
#include "server/shard/shard.h"
#include "server/tiering/store/lane_store.h"

enum { SHARD_FROZEN_RETRY_MS = 500 };

/* Returns the newest step that this replica has seen. */
static inline uint32_t shard_handover(const struct shard *s)
{
    return (uint32_t)max_u64(s->state.handover, lane_store_handover(s->lane));
}

static inline bool shard_is_frozen(const struct shard *s)
{
    return handover_freezes(shard_handover(s));
}

/* Returns the error for a write to a frozen shard, and sets *err. It is retriable even after the
 * handover, because the client's address may soon lead to the new cluster. */
int shard_freeze_error(const struct shard *s, const char **err);
/* Replies with that error. */
void shard_freeze_refuse(const struct shard *s, struct request *r);
/* Returns true if the shard's items must not change. */
bool shard_freeze_holds_items(const struct shard *s);
/* Returns true if the log lacks a step that freezes or thaws the shard. */
bool shard_freeze_is_due(const struct shard *s);

#endif
