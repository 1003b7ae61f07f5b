/* See controller_links.h. */
#include "server/control/controller_links.h"

#include "raft/links_paths.h"
#include "server/control/controller_impl.h"

enum { NOTE_PAIRS_MAX = 8 };

bool controller_nodes_linked(const struct controller *c, uint32_t a, uint32_t b)
{
    uint32_t peer = a == c->self ? b : b == c->self ? a : 0;
    return a == b || !node_up(c, peer) || links_peer_up(groups_links(c->o.groups), peer);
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
