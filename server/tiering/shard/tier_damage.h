/* tier_damage.h: reports a shard's lost records and damaged objects to readers and operators. */
#ifndef SLUICE_TIER_DAMAGE_H
#define SLUICE_TIER_DAMAGE_H

#include "server/tiering/store/damage_list.h"

struct shard;

/* Returns what `sluice store describe` shows for this replica, or NULL. The caller frees it. */
struct damage_list *tier_collect_damage(const struct shard *s);
/* Returns the error for a reader of a placeholder (shard_losses.h), valid like tier_failure(). */
const char *tier_describe_placeholder(struct shard *s, uint64_t offset, uint32_t records);

#endif
