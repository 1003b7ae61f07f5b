/* Writes the planner's choice of the controller's voters into the map. reconciler.c then changes
 * the group one member at a time, and promotes before it demotes. */
#include "proto/util/err.h"
#include "server/control/config/voter_setting.h"
#include "server/control/controller_status.h"
#include "server/control/placement/node_history.h"
#include "server/control/placement/placement_impl.h"

enum {
    VOTER_GRACE_MS = 10000, /* a voter that is down keeps its place for this long */
    VOTER_STEADY_MS = 3000, /* a node that replaces a healthy voter has been up for this long */
    CAUGHT_UP_ENTRIES = 256,
    REMOVAL_KEPT_MS = 1000 /* after the request's last attempt */
};

/* The controller's group as its leader sees it. The sets are of the map's nodes. */
struct controller_members {
    struct planner_voters voters;
    uint64_t mapped; /* the map's voters, including one that is about to be removed */
    uint64_t voting; /* by the group's configuration, which follows the map */
    uint64_t raft_ids[NODES_MAX];
};

/* Returns the node whose removal is waiting, or 0. */
static uint32_t find_pending_removal(const struct controller *c)
{
    const struct pending_removal *removal = &c->rec.moves->removal;
    return controller_now(c) < removal->until_ms ? removal->node : 0;
}

static unsigned count_wanted(const struct controller *c, const struct cluster_map *map,
                             const struct planner_cluster *p)
{
    return c->settings->controller_nodes == 0 && map->level >= FEATURE_LEVEL_RECOVERY
               ? planner_count_voters(p)
               : voter_setting_initial(c->settings);
}

unsigned voters_count_wanted(const struct controller *c, const struct cluster_map *map)
{
    struct planner_cluster p;
    placement_view_nodes(c, map, &p);
    return count_wanted(c, map, &p);
}

static void describe_member(const struct controller *c, const struct planner_cluster *p,
                            unsigned node, const struct group_peer *peer,
                            struct controller_members *out)
{
    const struct planner_node *n = &p->nodes[node];
    uint64_t bit = planner_bit(node);
    out->voters.members |= bit;
    bool reliable =
        node_down_ms(c, n->id) < VOTER_GRACE_MS && !node_is_unstable(c, actual_node(c, n->id));
    out->voters.eligible |= n->member && reliable ? bit : 0;
    if (peer == NULL) {
        return;
    }
    out->voting |= peer->voter ? bit : 0;
    bool current = peer->match_index + CAUGHT_UP_ENTRIES >= group_last_index(c->group);
    if (n->fit && !n->full && peer->standby && current &&
        controller_now(c) >= actual_node(c, n->id)->up_since_ms + VOTER_STEADY_MS) {
        out->voters.steady |= bit;
    }
}

static void describe_members(const struct controller *c, const struct cluster_map *map,
                             const struct planner_cluster *p, const struct group_peer *peers,
                             unsigned n_peers, struct controller_members *out)
{
    *out = (struct controller_members){
        .voters = {.leader = planner_find_node(p, c->self), .size = count_wanted(c, map, p)}};
    for (unsigned i = 0; i < map->n_controller; i++) {
        const struct map_replica *member = &map->controller[i];
        unsigned node = planner_find_node(p, member->node);
        if (node == PLANNER_NONE) {
            continue;
        }
        out->raft_ids[node] = raft_id_make(member->node, member->generation);
        const struct group_peer *peer = NULL;
        for (unsigned k = 0; k < n_peers && peer == NULL; k++) {
            peer = peers[k].raft_id == out->raft_ids[node] ? &peers[k] : NULL;
        }
        out->mapped |= i < map->n_controller_voters ? planner_bit(node) : 0;
        describe_member(c, p, node, peer, out);
    }
    out->voters.current = out->mapped;
    unsigned removed = planner_find_node(p, find_pending_removal(c));
    if (removed != PLANNER_NONE && out->mapped != planner_bit(removed)) {
        out->voters.members &= ~planner_bit(removed);
        out->voters.current &= ~planner_bit(removed);
        out->voters.eligible &= ~planner_bit(removed);
    }
    if (out->voting != out->voters.current || group_changing(c->group)) {
        out->voters.steady = 0; /* one healthy voter is replaced at a time */
    }
}

/* A draining node normally counts as one that may return, which keeps the number of voters. Drained
 * nodes may be stopped, though, so the group shrinks if its majority depends on them. */
static void release_drained_voters(const struct controller *c, const struct cluster_map *map,
                                   const struct planner_cluster *p,
                                   struct controller_members *members)
{
    for (unsigned i = 0; i < p->n_nodes; i++) {
        members->voters.members &=
            drain_is_empty(c, map, p->nodes[i].id) ? ~planner_bit(i) : UINT64_MAX;
    }
}

/* A voter that will not return makes the majority larger without adding to it. The group shrinks
 * for that, but below three voters only to let a declared node be removed. */
static void release_departed_voters(const struct controller *c, const struct cluster_map *map,
                                    const struct planner_cluster *p, struct planner_voters *v)
{
    bool three_remain = __builtin_popcountll(v->eligible) >= 3;
    for (unsigned i = 0; i < p->n_nodes; i++) {
        if ((v->members & ~v->eligible & planner_bit(i)) == 0) {
            continue;
        }
        bool declared = map->nodes[i].lost, empty = drain_is_empty(c, map, p->nodes[i].id);
        bool overdue = p->nodes[i].lost && c->settings->controller_nodes == 0;
        if (three_remain ? declared || empty || overdue : declared && empty) {
            v->members &= ~planner_bit(i);
        }
    }
    if (three_remain && (v->current & ~v->members) != 0) {
        v->members &= v->eligible; /* it does not wait for nodes that are down only for now */
    }
}

/* Only a wanted voter takes over, because any other would have to hand over in turn. */
static void hand_over(struct controller *c, const struct planner_cluster *p,
                      const struct controller_members *members, uint64_t successors)
{
    reconciler_note(c, "the controller's leader is transferring leadership before it stops voting");
    if (c->rec.group_change || controller_now(c) < c->rec.group_change_after_ms) {
        return;
    }
    for (unsigned i = 0; i < p->n_nodes; i++) {
        if ((successors & planner_bit(i)) != 0 && p->nodes[i].up &&
            controller_hand_over(c, members->raft_ids[i])) {
            return;
        }
    }
}

void reconcile_voters(struct controller *c, const struct cluster_map *map,
                      const struct group_peer *peers, unsigned n_peers)
{
    struct planner_cluster p;
    struct controller_members members;
    placement_view_nodes(c, map, &p);
    describe_members(c, map, &p, peers, n_peers, &members);
    if (drain_holds_majority(c, map, peers, n_peers)) {
        release_drained_voters(c, map, &p, &members);
    }
    release_departed_voters(c, map, &p, &members.voters);
    uint64_t wanted = planner_choose_voters(&p, &members.voters);
    unsigned self = members.voters.leader;
    bool stays = self != PLANNER_NONE && (wanted & planner_bit(self)) != 0;
    uint64_t successors = wanted & members.voters.eligible & members.voting;
    if (!stays && successors != 0) {
        hand_over(c, &p, &members, successors);
    } else if (wanted != members.mapped) {
        struct controller_entry e = {.kind = CONTROLLER_VOTERS};
        for (unsigned i = 0; i < p.n_nodes; i++) {
            if ((wanted & planner_bit(i)) != 0) {
                sluice_assert(e.n_voters < ARRAY_LEN(e.voters));
                e.voters[e.n_voters++] = p.nodes[i].id;
            }
        }
        reconciler_propose(c, &e);
    }
}

/* ---- removing a node ---- */

struct vote_census {
    bool votes; /* the node that is to be removed */
    unsigned others, others_up;
    uint32_t down; /* one of the other voters */
};

static struct vote_census count_votes(const struct controller *c, uint32_t node)
{
    struct vote_census n = {0};
    struct group_peer peers[NODES_MAX * 2];
    for (unsigned i = group_peers(c->group, peers, ARRAY_LEN(peers)); i-- > 0;) {
        uint32_t id = raft_id_node(peers[i].raft_id);
        n.votes |= peers[i].voter && id == node;
        if (peers[i].voter && id != node) {
            bool up = controller_node_alive(c, id);
            n.others++;
            n.others_up += up;
            n.down = up ? n.down : id;
        }
    }
    for (unsigned i = 0; i < c->map->n_controller_voters; i++) {
        n.votes |= c->map->controller[i].node == node;
    }
    return n;
}

bool voters_delay_removal(struct call *call, uint32_t node)
{
    struct controller *c = call->c;
    struct pending_removal *removal = &placement_get_state(c)->removal;
    const struct vote_census n = count_votes(c, node);
    uint32_t pending = find_pending_removal(c);
    uint64_t now = controller_now(c);
    bool only_voter = c->map->n_controller_voters == 1 && c->map->controller[0].node == node;
    if (only_voter || (!n.votes && !group_changing(c->group))) {
        return false; /* the state machine refuses to remove the only voter */
    }
    if (n.votes && n.down != 0 && n.others_up <= n.others / 2) {
        err_set(call->reason,
                "cannot remove node %u: the controller needs its vote while node %u is down. Start "
                "node %u, or remove it first",
                node, n.down, n.down);
        call_error(call, SLUICE_E_IN_USE, call->reason);
    } else if (now >= call->deadline_ms) {
        err_set(call->reason,
                "cannot remove node %u yet, because it still votes in the controller: see 'sluice "
                "cluster status', and try again",
                node);
        call_error(call, SLUICE_E_BUSY, call->reason);
    } else {
        const struct map_node *other = cluster_map_node(c->map, pending);
        if (other == NULL || other->state == NODE_REMOVED || pending == node) {
            *removal = (struct pending_removal){node, now + REMOVAL_KEPT_MS};
        }
        c->rec.idle_ms = 0;
        call_wait(call);
    }
    return true;
}
