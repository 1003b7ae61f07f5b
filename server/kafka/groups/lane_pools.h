/* A lane's connections for work on groups that does not come from its Kafka port. Every node needs
 * them, because any node can lead a coordinator or receive a native request. */
#ifndef SLUICE_KAFKA_GROUPS_LANE_POOLS_H
#define SLUICE_KAFKA_GROUPS_LANE_POOLS_H

#include "server/kafka/shard_call.h"

/* Opens a client for a user, or for the node itself. The lane must not be closing. */
struct kafka_shard_client *kafka_group_client_open(struct lane *l, const struct caller *caller,
                                                   const char *account);
/* Once all clients are closed, sets l->kafka_group_pools to NULL and calls lane_close_step(). */
void kafka_group_pools_close(struct lane *l);

#endif
