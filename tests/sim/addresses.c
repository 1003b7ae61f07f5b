/* addresses.c: node addresses, and nodes that change their address. When nodes can move, clients
 * use host names, and so do the nodes' cluster lists for odd seeds. Name lookups are occasionally
 * slow. */
#include "tests/sim/world.h"

#include <stdio.h>
#include <string.h>

#define MS 1000000ull

static bool nodes_can_move(const struct world *w)
{
    return (w->options.profile->faults & FAULT_MOVE) != 0;
}

static void name_of(const struct world_node *n, char out[24])
{
    snprintf(out, 24, "node-%u.test", n->number);
}

static void update_name_record(struct world *w, struct world_node *n)
{
    char name[24];
    name_of(n, name);
    sim_name_point(w->sim, name, n->host,
                   sim_random(w->sim) % 4 == 0 ? sim_random(w->sim) % (4000 * MS) : 5 * MS);
}

void addresses_begin(struct world *w)
{
    for (unsigned i = 0; i < w->n_nodes; i++) {
        char name[24];
        snprintf(name, sizeof name, "%s", sim_host_name(w->nodes[i].host));
        if (nodes_can_move(w)) {
            update_name_record(w, &w->nodes[i]);
            name_of(&w->nodes[i], name);
        }
        size_t at = strlen(w->endpoints);
        snprintf(w->endpoints + at, sizeof w->endpoints - at, "%s%s:4570", i > 0 ? "," : "", name);
    }
}

/* Sets the node's listen and cluster settings from the current addresses of all nodes. */
void addresses_list(struct world *w, struct world_node *n)
{
    struct settings *s = &n->settings;
    snprintf(s->listen, sizeof s->listen, "%s:4570", sim_host_name(n->host));
    size_t at = 0;
    for (unsigned i = 0; i < w->n_nodes; i++) {
        char name[24];
        name_of(&w->nodes[i], name);
        bool by_name = nodes_can_move(w) && w->options.seed % 2 == 1;
        at += (size_t)snprintf(s->cluster + at, sizeof s->cluster - at, "%s%u=%s:4570",
                               i > 0 ? "," : "", i + 1,
                               by_name ? name : sim_host_name(w->nodes[i].host));
    }
}

void address_change(struct world *w, struct world_node *n)
{
    char address[24];
    snprintf(address, sizeof address, "n%u-%u", n->number, ++n->moves);
    sim_host_readdress(n->host, address);
    update_name_record(w, n);
    addresses_list(w, n); /* other nodes get the new list only if they are down now */
    for (unsigned i = 0; i < w->n_nodes; i++) {
        if (!w->nodes[i].up) {
            addresses_list(w, &w->nodes[i]);
        }
    }
}
