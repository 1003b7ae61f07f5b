/* Decides which nodes are named to Kafka clients, and at which addresses. A call sees only the
 * nodes that have the listener on which it arrived. `node` is in the lane's map, or NULL. */
#ifndef SLUICE_KAFKA_BROKERS_H
#define SLUICE_KAFKA_BROKERS_H

#include "server/kafka/call.h"

struct kafka_listener;

/* The port is 0 if there is no address. The host is valid as long as the lane's map. */
struct kafka_address {
    const char *host;
    uint16_t port;
};

/* Returns the address that the node advertises on the listener with this one's name. This node's
 * own address comes from its settings, so it is correct before the map has it. */
struct kafka_address kafka_listener_address(const struct lane *l,
                                            const struct kafka_listener *listener,
                                            const struct map_node *node);
/* Like kafka_listener_address(), for the call's listener. */
struct kafka_address kafka_node_address(const struct kafka_call *call, const struct map_node *node);
/* Returns true if the node is known to be down. A node without a majority does not trust its own
 * links, so that its clients still find the other brokers. */
bool kafka_node_is_offline(const struct lane *l, const struct map_node *node);
/* Returns true if the node has the call's listener and is not offline. */
bool kafka_node_is_broker(const struct kafka_call *call, const struct map_node *node);
/* Returns false if `node` is NULL or its link is down. A node that reaches at most half of the
 * cluster still lists such a broker, but only kafka_find_remote_broker() may make it a leader. */
bool kafka_node_is_reachable(const struct kafka_call *call, const struct map_node *node);
/* Returns a broker that can take this node's clients if it is withdrawn, and otherwise NULL. */
const struct map_node *kafka_find_substitute(const struct kafka_call *call);
/* Returns true if clients may be sent to the node: it is a broker that has no substitute. */
bool kafka_node_takes_clients(const struct kafka_call *call, const struct map_node *node);
/* Closes the connection shortly if this node has a substitute. Its map gets older, and only a
 * closed connection makes a client request metadata from the brokers that it has just learned. */
void kafka_dismiss_if_withdrawn(const struct kafka_call *call);
/* Closes a producer's connection shortly if the cluster was handed over. The client then resolves
 * the broker's name again, which may lead to the new cluster by now. */
void kafka_dismiss_if_handed_over(const struct kafka_call *call);
/* If this node reaches neither a majority of the nodes nor of the shard's replicas, returns a
 * replica with the listener that it does not reach: this node may be the one that is cut off.
 * Otherwise returns NULL. The choice changes over time, because that node may be down. A NULL shard
 * means the controller's voters. */
const struct map_node *kafka_find_remote_broker(const struct kafka_call *call,
                                                const struct map_shard *shard);
/* Returns true if clients see this replica of the shard. Of a stream with a spare replica they see
 * two: that of the node `leader`, and then those that are in sync and will stay. */
bool kafka_replica_is_listed(const struct lane *l, const struct map_shard *shard, uint32_t leader,
                             const struct map_replica *replica);
/* Returns true if the replica votes, and is neither offline nor lagging. `shard` may be NULL. */
bool kafka_replica_is_in_sync(const struct lane *l, const struct map_shard *shard,
                              const struct map_replica *r);

#endif
