/* The reconciler's steps for replica counts. A stream's count is only a number in the map. Missing
 * replicas are then added like any repair, and surplus ones leave here, one per shard at a time. */
#include "raft/links.h"
#include "server/control/placement/anchors.h"
#include "server/control/placement/placement_impl.h"
#include "server/control/placement/stream_replicas.h"
#include "server/state/map/replica_count.h"

unsigned replicas_count_nodes_up(const struct controller *c, const struct cluster_map *map)
{
    unsigned n = 0;
    for (unsigned i = 0; i < map->n_nodes; i++) {
        n += node_takes_replicas(c, &map->nodes[i]);
    }
    return n;
}

void reconcile_replica_counts(struct controller *c, const struct cluster_map *map)
{
    struct placement_totals *totals = totals_follow(c, map);
    if (map->level < FEATURE_LEVEL_REPLICA_COUNT || totals == NULL || !totals->counts_due) {
        return;
    }
    totals->counts_due = false;
    unsigned nodes_up = replicas_count_nodes_up(c, map);
    bool may_shrink = replica_count_may_shrink(map, c->settings->replicas, nodes_up);
    for (unsigned i = 0; i < map->n_streams; i++) {
        const struct map_stream *s = cluster_map_at(map, i);
        uint32_t target = replica_count_target(map, s, c->settings->replicas, nodes_up, may_shrink);
        if (target == s->replicas || s->status == STREAM_DELETING) {
            continue;
        }
        totals->counts_due = true;
        struct controller_entry e = {.kind = CONTROLLER_STREAM_REPLICAS, .replicas = target};
        memcpy(e.stream_id, s->id, sizeof e.stream_id);
        if (!reconciler_propose(c, &e)) {
            return;
        }
        log_info(c->o.log, "changing a stream's replica count", "stream=%s from=%u to=%u", s->name,
                 s->replicas, target);
    }
}

/* Returns true if the replica's node is up and has its log. The failure detector notices a crash
 * seconds before the reports are overdue. */
static bool is_alive(const struct controller *c, const struct actual_group *a,
                     const struct map_replica *r)
{
    return !replicas_is_reported_lost(a, r) && node_up(c, r->node) &&
           (r->node == c->self || links_peer_up(groups_links(c->o.groups), r->node));
}

static bool is_healthy_voter(const struct controller *c, const struct actual_group *a,
                             const struct map_replica *r)
{
    for (unsigned i = 0; i < a->n_peers; i++) {
        if (a->peers[i].raft_id == raft_id_make(r->node, r->generation)) {
            return a->peers[i].voter && !a->peers[i].behind && is_alive(c, a, r);
        }
    }
    return false;
}

static bool propose_op(struct controller *c, const struct map_shard *s, enum replica_op op,
                       const struct map_replica *r)
{
    struct controller_entry e = {.kind = CONTROLLER_REPLICA,
                                 .group = s->group,
                                 .op = op,
                                 .replica_node = r->node,
                                 .replica_generation = r->generation};
    reconciler_propose(c, &e);
    return true;
}

struct replica_census {
    unsigned staying; /* neither leaving nor the target of a move */
    unsigned settled, healthy;
    bool leaving;
};

static struct replica_census count_replicas(const struct controller *c, const struct map_shard *s,
                                            const struct actual_group *a)
{
    struct replica_census n = {.settled = replica_count_settled(s)};
    for (unsigned i = 0; i < s->n_replicas; i++) {
        const struct map_replica *r = &s->replicas[i];
        n.staying += !r->leaving && r->replaces_node == 0;
        n.healthy += !r->leaving && !r->joining && is_healthy_voter(c, a, r);
        n.leaving |= r->leaving;
    }
    return n;
}

/* Since the replica was chosen, another one may have failed, or the count may have risen again. */
static bool keep_leaving_replica(struct controller *c, const struct map_shard *s,
                                 const struct actual_group *a, bool even_if_draining)
{
    for (unsigned i = 0; i < s->n_replicas; i++) {
        const struct map_replica *r = &s->replicas[i];
        const struct map_node *n = cluster_map_node(c->map, r->node);
        bool may_stay = even_if_draining || (n != NULL && n->state == NODE_ALIVE);
        if (r->leaving && may_stay && is_healthy_voter(c, a, r)) {
            return propose_op(c, s, REPLICA_OP_KEEP, r);
        }
    }
    return false;
}

/* A leaving replica without a vote or a log protects nothing, and blocks its node. */
static bool remove_useless_replica(struct controller *c, const struct map_shard *s,
                                   struct actual_group *a)
{
    for (unsigned i = 0; i < a->n_peers; i++) {
        uint64_t raft_id = a->peers[i].raft_id;
        const struct map_replica *r = cluster_map_replica(s, raft_id_node(raft_id));
        if (r != NULL && r->leaving && r->generation == (uint32_t)raft_id &&
            (!a->peers[i].voter || replicas_is_reported_lost(a, r))) {
            return reconciler_order(c, a, SLUICE__REPLICA_ORDER__KIND__REMOVE, raft_id);
        }
    }
    return false;
}

static const struct map_replica *choose_surplus(struct controller *c, const struct map_shard *s,
                                                const struct actual_group *a)
{
    struct planner_cluster *p = placement_view_of_pass(c);
    const struct map_shard *anchor = anchors_find_shard(anchors_find_stream(c->map, s->stream), s);
    struct planner_shard shard, anchor_view;
    placement_view_shard(c, p, s, &shard);
    if (anchor != NULL) {
        placement_view_shard(c, p, anchor, &anchor_view);
        shard.anchor = &anchor_view;
    }
    for (unsigned i = 0; i < shard.n_replicas; i++) {
        const struct map_replica *r = cluster_map_replica(s, p->nodes[shard.replicas[i].node].id);
        shard.replicas[i].empty |= !r->joining && !is_healthy_voter(c, a, r);
    }
    unsigned node = planner_choose_drop(p, &shard);
    return node != PLANNER_NONE ? cluster_map_replica(s, p->nodes[node].id) : NULL;
}

bool reconcile_surplus(struct controller *c, const struct map_shard *s, struct actual_group *a)
{
    uint32_t count = s->stream->replicas;
    bool usual = s->n_replicas <= count && replica_count_settled(s) == s->n_replicas;
    if (usual || s->coming || c->map->level < FEATURE_LEVEL_REPLICA_COUNT) {
        return false;
    }
    const struct replica_census n = count_replicas(c, s, a);
    if (n.leaving) {
        /* The others cannot commit a removal without a majority, so a failed one leaves first. */
        bool wrong_order = n.settled > count && n.healthy <= n.settled / 2;
        return (n.healthy < count || wrong_order) &&
               (keep_leaving_replica(c, s, a, wrong_order) || remove_useless_replica(c, s, a));
    }
    const struct map_replica *r = n.staying > count ? choose_surplus(c, s, a) : NULL;
    if (r == NULL || n.settled - !r->joining < count) {
        return false;
    }
    /* A joining replica that is needed in place of a failed one finishes, and that one leaves. */
    bool useful = r->joining ? is_alive(c, a, r) : is_healthy_voter(c, a, r);
    if (useful && n.healthy - !r->joining < count) {
        return false;
    }
    return propose_op(c, s, REPLICA_OP_DROP, r);
}
