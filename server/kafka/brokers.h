/* Decides which nodes are named to Kafka clients. `node` is in the lane's map, or NULL. */
#ifndef SLUICE_KAFKA_BROKERS_H
#define SLUICE_KAFKA_BROKERS_H

#include "server/lane/lane.h"

struct kafka_connection;

/* Returns true if the node is known to be down. A node without a majority does not trust its own
 * links, so that its clients still find the other brokers. */
bool kafka_node_is_offline(const struct lane *l, const struct map_node *node);
/* Returns true if the node has a Kafka port and is not offline. */
bool kafka_node_is_broker(const struct lane *l, const struct map_node *node);
/* Returns a broker that can take this node's clients if it is withdrawn, and otherwise NULL. */
const struct map_node *kafka_find_substitute(const struct lane *l);
/* Returns true if clients may be sent to the node: it is a broker that has no substitute. */
bool kafka_node_takes_clients(const struct lane *l, const struct map_node *node);
/* Closes the connection shortly if this node has a substitute. Its map gets older, and only a
 * closed connection makes a client request metadata from the brokers that it has just learned. */
void kafka_dismiss_if_withdrawn(const struct lane *l, struct kafka_connection *c);
/* If this node reaches no majority of the shard's replicas, returns one with a Kafka port that it
 * does not reach: a majority can only be on that side, and clients may still get there. Otherwise
 * returns NULL. The choice changes over time, because that node may be down. A NULL shard means
 * the controller's voters, and counts only if most nodes are unreachable, too. */
const struct map_node *kafka_find_remote_broker(const struct lane *l,
                                                const struct map_shard *shard);

#endif
