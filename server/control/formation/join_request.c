/* See join_request.h. */
#include "server/control/formation/join_request.h"

#include <stdio.h>
#include <string.h>

#include "proto/feature_levels.h"
#include "proto/unpack.h"
#include "server/control/addresses.h"
#include "server/control/formation/replacement.h"
#include "server/control/recovery/recovery.h"

int join_request_check_room(struct call *call, bool known)
{
    enum { NODES_ONCE = 16 };
    const struct cluster_map *map = call->c->map;
    unsigned n = 0;
    uint32_t free = 0; /* the lowest number of a removed node: no list of nodes shows it */
    for (unsigned i = 0; i < map->n_nodes; i++) {
        n += map->nodes[i].state != NODE_REMOVED;
        free = free == 0 && map->nodes[i].state == NODE_REMOVED ? map->nodes[i].id : free;
    }
    if (!known && map->n_nodes == NODES_MAX) {
        int end = snprintf(call->reason, sizeof call->reason, "a cluster is limited to %d nodes",
                           NODES_MAX);
        if (free != 0) {
            snprintf(call->reason + end, sizeof call->reason - (size_t)end,
                     ", including removed ones: reuse the ID of a removed node, such as %u", free);
        } else {
            snprintf(call->reason + end, sizeof call->reason - (size_t)end,
                     ": remove a node and reuse its ID, or use larger nodes");
        }
        return SLUICE_E_LIMIT;
    }
    return n < NODES_ONCE ? SLUICE_E_OK
                          : controller_level_missing(call->c, FEATURE_LEVEL_MANY_NODES,
                                                     call->reason, sizeof call->reason);
}

static void join_applied(struct call *call, const struct controller_result *r)
{
    const struct cluster_map *map = call->c->map;
    Sluice__FormReply m = SLUICE__FORM_REPLY__INIT;
    Sluice__NodeInfo nodes[NODES_MAX];
    Sluice__NodeInfo *list[NODES_MAX];
    char addresses[NODES_MAX][ADDRESS_TEXT_MAX];
    m.formed = true;
    m.cluster_id = (ProtobufCBinaryData){.len = 16, .data = (uint8_t *)map->cluster_id};
    m.accepted = r->code == SLUICE_E_OK;
    m.controller_generation = r->generation;
    for (unsigned i = 0; i < map->n_nodes; i++) {
        sluice__node_info__init(&nodes[i]);
        address_format(&map->nodes[i].address, addresses[i]);
        nodes[i].id = map->nodes[i].id;
        nodes[i].address = addresses[i];
        /* An empty disk may take the ID of a lost node. */
        nodes[i].state = map->nodes[i].lost ? SLUICE__NODE_INFO__STATE__DRAINING
                                            : (Sluice__NodeInfo__State)map->nodes[i].state;
        nodes[i].incarnation = map->nodes[i].incarnation;
        list[i] = &nodes[i];
    }
    m.n_nodes = map->n_nodes;
    m.nodes = list;
    call_answer(call, FRAME_FORM_REPLY, &m);
}

/* A node that starts with --join is added first, and then its request is handled again. */
static void join_added(struct call *call, const struct controller_result *r)
{
    if (r->code != SLUICE_E_OK) {
        call_error(call, r->code, NULL);
    } else {
        call_lead(call);
    }
}

/* Returns true if the node has restarted since it sent the request, which would take away a replica
 * that it may have kept (node_loss.c). */
static bool is_request_outdated(const struct controller *c, const Sluice__Form *m)
{
    const struct links_memory *now = links_recall(groups_links(c->o.groups), m->node, 0);
    return !m->blank && now != NULL && now->incarnation > m->incarnation;
}

void join_request_lead(struct call *call)
{
    struct controller *c = call->c;
    bool add = false, admitted = false;
    Sluice__Form *m = sluice__form__unpack(unpack_memory(), call->len, call->message);
    struct controller_entry e = {.kind = CONTROLLER_NODE_LIFE};
    bool ok = m != NULL && m->node > 0 && m->node <= 65535 && m->n_nodes == 1 &&
              m->nodes[0]->id == m->node && m->incarnation > 0;
    controller_fresh_map(c);
    bool old = ok && is_request_outdated(c, m);
    bool same =
        ok && m->cluster_id.len == 16 && memcmp(m->cluster_id.data, c->map->cluster_id, 16) == 0;
    int code = same ? replacement_check(c, m, call->reason) : SLUICE_E_OK;
    if (ok) {
        const Sluice__NodeInfo *n = m->nodes[0];
        e.node.id = m->node;
        e.incarnation = m->incarnation;
        e.life = m->blank ? LIFE_BLANK : LIFE_CONTROLLER_LOST;
        ok = address_parse(n->address, &e.node.address) && strlen(n->zone) < sizeof e.node.zone &&
             strlen(n->kinesis) < sizeof e.node.kinesis && strlen(n->admin) < sizeof e.node.admin;
        snprintf(e.node.zone, sizeof e.node.zone, "%s", n->zone);
        snprintf(e.node.kinesis, sizeof e.node.kinesis, "%s", n->kinesis);
        snprintf(e.node.admin, sizeof e.node.admin, "%s", n->admin);
        const struct map_node *known = cluster_map_node(c->map, m->node);
        /* A removed node returns only if an operator adds it. */
        add = n->state == SLUICE__NODE_INFO__STATE__JOINING && known == NULL;
        admitted = known != NULL && (known->lost ? m->blank : known->state != NODE_REMOVED);
    }
    if (m != NULL) {
        sluice__form__free_unpacked(m, NULL);
    }
    code = ok && same && !old && add ? join_request_check_room(call, false) : code;
    code = same && code == SLUICE_E_OK ? addresses_check_level(c, &e.node, call->reason) : code;
    if (code != SLUICE_E_OK) {
        call_error(call, code, call->reason);
    } else if (!ok) {
        call_error(call, SLUICE_E_INVALID,
                   "a join request must include the node's ID, address and incarnation");
    } else if (!same) {
        call_error(call, SLUICE_E_WRONG_CLUSTER, NULL);
    } else if (old) {
        call_error(call, SLUICE_E_REFUSED, "a later incarnation of this node has already joined");
    } else if (add) {
        e.kind = CONTROLLER_NODE;
        call_propose(call, &e, join_added);
    } else if (!admitted) {
        call_error(call, SLUICE_E_NOT_FOUND, "this node is not a member of the cluster");
    } else if (controller_proposing(c, CONTROLLER_NODE_LIFE) || recovery_is_running(c)) {
        call_wait(call); /* a shard may survive either replacement, but not both */
    } else {
        call_propose(call, &e, join_applied);
    }
}
