/* See controller_links.h. */
#include "server/control/controller_links.h"

#include "raft/links_paths.h"
#include "raft/links_timing.h"
#include "server/control/controller_impl.h"

enum { NOTE_PAIRS_MAX = 8, REROUTE_MS = 7000 };

bool controller_nodes_linked(const struct controller *c, uint32_t a, uint32_t b)
{
    return !links_pair_failed(groups_links(c->o.groups), a, b);
}

unsigned controller_node_lanes(const struct controller *c, uint32_t node)
{
    unsigned lanes = links_peer_lanes(groups_links(c->o.groups), node);
    return lanes > 0 && lanes <= LANES_MAX ? lanes : c->o.node->n_serving;
}

uint64_t controller_dead_after_ms(const struct controller *c, uint32_t node)
{
    const struct links *links = groups_links(c->o.groups);
    bool rerouting = links_reached_by_peer(links, node) &&
                     (!links_peer_up(links, node) || links_pair_failed(links, c->self, node));
    return c->settings->silence_ms + REPORT_LATE_MS + (rerouting ? REROUTE_MS : 0);
}

bool controller_links_note(const struct controller *c, char note[ERR_MAX])
{
    unsigned failed = 0;
    err_set(note, "no direct connection between nodes");
    for (unsigned i = 0; c->map != NULL && i < c->map->n_nodes; i++) {
        for (unsigned k = i + 1; k < c->map->n_nodes; k++) {
            uint32_t a = c->map->nodes[i].id, b = c->map->nodes[k].id;
            if (!controller_nodes_linked(c, a, b) && ++failed <= NOTE_PAIRS_MAX) {
                err_append(note, "%s %u and %u", failed > 1 ? "," : "", a, b);
            }
        }
    }
    if (failed > NOTE_PAIRS_MAX) {
        err_append(note, ", and %u more pairs", failed - NOTE_PAIRS_MAX);
    }
    err_append(note, ": they depend on other nodes to relay their traffic; check the network");
    return failed > 0;
}
