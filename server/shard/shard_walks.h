/* Keeps a replica in its lane's lists (lane/lane_walks.h). */
#ifndef SLUICE_SHARD_WALKS_H
#define SLUICE_SHARD_WALKS_H

#include "server/shard/shard.h"

/* Includes the replica in the lane's next status. */
void shard_queue_status(struct shard *s);
/* The same, and has that status sent soon. */
void shard_status_changed(struct shard *s);
void shard_watch(struct shard *s);
void shard_unwatch(struct shard *s);
void shard_mark_internal(struct shard *s);
void shard_set_standing(struct shard *s, enum replica_standing standing);
/* Removes the replica from the lists, before it is freed. */
void shard_leave_walks(struct shard *s);

#endif
