/* See brokers.h. */
#include "server/kafka/brokers.h"

#include "raft/group.h"
#include "raft/links.h"

static bool is_unreachable(const struct lane *l, uint32_t node)
{
    const struct links *links = groups_links(l->groups);
    return links_has_peer(links, node) && !links_peer_up(links, node);
}

static bool reaches_majority(const struct lane *l)
{
    unsigned members = 0, reached = 0;
    for (const struct map_node *n = l->map->nodes; n < l->map->nodes + l->map->n_nodes; n++) {
        members += n->state != NODE_REMOVED;
        reached += n->state != NODE_REMOVED && !is_unreachable(l, n->id);
    }
    return reached > members / 2;
}

bool kafka_node_is_offline(const struct lane *l, const struct map_node *node)
{
    if (node == NULL || node->state == NODE_REMOVED) {
        return true;
    }
    /* The controller takes minutes to declare a node dead. Until then, requests that clients send
     * to every broker, such as ListGroups, would fail. */
    return node->id != l->node->identity.node_id &&
           (node->state == NODE_DEAD || (is_unreachable(l, node->id) && reaches_majority(l)));
}

bool kafka_node_is_broker(const struct lane *l, const struct map_node *node)
{
    return !kafka_node_is_offline(l, node) && node->kafka_port != 0;
}
