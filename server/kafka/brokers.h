/* Decides which nodes are named to Kafka clients. `node` is in the lane's map, or NULL. */
#ifndef SLUICE_KAFKA_BROKERS_H
#define SLUICE_KAFKA_BROKERS_H

#include "server/lane/lane.h"

/* Returns true if the node is known to be down. A node without a majority does not trust its own
 * links, so that its clients still find the other brokers. */
bool kafka_node_is_offline(const struct lane *l, const struct map_node *node);
/* Returns true if the node has a Kafka port and is not offline. */
bool kafka_node_is_broker(const struct lane *l, const struct map_node *node);

#endif
