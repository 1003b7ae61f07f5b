/* Reports the nodes that cannot be named to a listener's clients. Those clients still work, through
 * the other nodes, so nothing else would reveal the mistake. */
#include "server/kafka/brokers.h"
#include "server/kafka/connection.h"
#include "server/state/map/map_listeners.h"

enum { MISSING_GRACE_MS = 10000 }; /* nodes that start together publish their listeners sooner */

_Static_assert(NODES_MAX <= 64, "a set of nodes fits into 64 bits");

static uint64_t find_missing_nodes(const struct lane *l, const struct kafka_listener *listener)
{
    uint64_t missing = 0;
    for (unsigned i = 0; i < l->map->n_nodes; i++) {
        const struct map_node *node = &l->map->nodes[i];
        if (node->state != NODE_JOINING && !kafka_node_is_offline(l, node) &&
            kafka_listener_address(l, listener, node).port == 0) {
            missing |= (uint64_t)1 << i;
        }
    }
    return missing;
}

static void log_missing_nodes(const struct kafka_port *port)
{
    struct lane *l = port->front->lane;
    if (!port->listener->is_default && l->map->level < FEATURE_LEVEL_LISTENERS) {
        log_warn(&l->log,
                 "a named Kafka listener needs feature level 15 to name other nodes: until then, "
                 "its clients use only this node",
                 "listener=%s level=%u todo=\"finish the upgrade of all nodes\"",
                 port->listener->name, l->map->level);
        return;
    }
    for (unsigned i = 0; i < l->map->n_nodes; i++) {
        if ((port->missing & ~port->missing_logged) >> i & 1) {
            log_warn(&l->log, "a node lacks a Kafka listener: its clients use only the other nodes",
                     "listener=%s peer=%u todo=\"give every node the same listener names\"",
                     port->listener->name, l->map->nodes[i].id);
        }
    }
}

void kafka_port_check_nodes(struct kafka_port *port)
{
    const struct lane *l = port->front->lane;
    uint64_t missing = find_missing_nodes(l, port->listener), now = env_now_ms(l->env);
    port->metrics->missing_nodes = (uint64_t)__builtin_popcountll(missing);
    if (missing != port->missing) {
        port->missing = missing;
        port->missing_logged &= missing;
        port->missing_since_ms = now;
    }
    if (missing != port->missing_logged && now - port->missing_since_ms >= MISSING_GRACE_MS) {
        log_missing_nodes(port);
        port->missing_logged = missing;
    }
}
