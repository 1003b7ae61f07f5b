/* Keeps the nodes' totals between plans, so that a single choice needs no view of all shards. */
#include <stdlib.h>
#include <string.h>

#include "server/control/placement/anchors.h"
#include "server/control/placement/placement_impl.h"
#include "server/control/placement/stream_replicas.h"
#include "server/state/map/map_streams.h"
#include "server/state/map/replica_count.h"

/* Returns the node's index in the map, or PLANNER_NONE. */
static unsigned find_node(const struct cluster_map *map, uint32_t id)
{
    const struct map_node *n = cluster_map_node(map, id);
    return n != NULL ? (unsigned)(n - map->nodes) : PLANNER_NONE;
}

/* Whether a shard is attached also depends on another stream, so a count may be off until the next
 * plan. */
static void add_count(uint32_t *count, int sign)
{
    *count = sign > 0 ? *count + 1 : *count - (*count > 0);
}

static void count_held(struct placement_totals *t, const struct cluster_map *map,
                       const struct map_stream *s, int sign)
{
    for (const struct map_shard *shard = s->shards; shard < s->shards + s->n_shards; shard++) {
        for (unsigned i = 0; i < shard->n_replicas; i++) {
            unsigned node = find_node(map, shard->replicas[i].node);
            if (node != PLANNER_NONE) {
                add_count(&t->held[node], sign);
            }
        }
    }
}

static void count_shard(struct placement_totals *t, const struct cluster_map *map,
                        const struct map_shard *s, int sign)
{
    for (const struct map_replica *r = s->replicas; r < s->replicas + s->n_replicas; r++) {
        bool stays = !r->leaving;
        for (unsigned i = 0; i < s->n_replicas; i++) {
            stays &= !s->replicas[i].joining || s->replicas[i].replaces_node != r->node;
        }
        unsigned node = find_node(map, r->node);
        if (node != PLANNER_NONE && stays) {
            add_count(&t->of_node[node].replicas, sign);
        }
        if (node != PLANNER_NONE && r->node == s->preferred_leader) {
            add_count(&t->of_node[node].leaders, sign);
        }
    }
}

static void count_stream(struct placement_totals *t, const struct cluster_map *map,
                         const struct map_stream *s, int sign)
{
    if (s == NULL) {
        return;
    }
    count_held(t, map, s, sign);
    const struct map_stream *source = anchors_find_stream(map, s);
    for (unsigned i = 0; i < s->n_shards && s->status != STREAM_DELETING; i++) {
        if (anchors_find_shard(source, &s->shards[i]) == NULL) {
            count_shard(t, map, &s->shards[i], sign);
        }
    }
}

static void check_stream(const struct controller *c, struct placement_totals *t,
                         const struct cluster_map *map, const struct map_stream *s)
{
    unsigned nodes_up = replicas_count_nodes_up(c, map);
    t->moves_due |= replica_count_pending_shards(s) > 0;
    t->counts_due |= replica_count_target(map, s, c->settings->replicas, nodes_up,
                                          replica_count_all_up(map, nodes_up)) != s->replicas;
}

static bool has_same_nodes(const struct cluster_map *a, const struct cluster_map *b)
{
    bool same = a->n_nodes == b->n_nodes;
    for (unsigned i = 0; same && i < a->n_nodes; i++) {
        same = a->nodes[i].id == b->nodes[i].id;
    }
    return same;
}

static void keep_map(struct placement_totals *t, const struct cluster_map *map)
{
    struct cluster_map *earlier = t->map;
    t->map = cluster_map_ref((struct cluster_map *)(uintptr_t)map);
    cluster_map_unref(earlier);
}

struct placement_totals *totals_follow(const struct controller *c, const struct cluster_map *map)
{
    struct placement_totals *t = c->rec.moves != NULL ? c->rec.moves->totals : NULL;
    if (t == NULL || t->map == map) {
        return t;
    }
    if (!has_same_nodes(t->map, map)) {
        return NULL;
    }
    for (struct map_change x = {.earlier = t->map, .later = map}; cluster_map_next_change(&x);) {
        count_stream(t, map, x.after, 1);
        count_stream(t, t->map, x.before, -1);
        if (x.after != NULL && x.after->status != STREAM_DELETING) {
            check_stream(c, t, map, x.after);
        } else {
            t->moves_due |= c->rec.moves->stats.blocked > 0;
        }
    }
    keep_map(t, map);
    return t;
}

void totals_reset(struct controller *c, struct cluster_map *map, const struct planner_cluster *p)
{
    struct placement_totals *t = totals_follow(c, map);
    if (t == NULL) {
        struct move_state *state = placement_get_state(c);
        totals_free(state->totals);
        t = state->totals = xcalloc(1, sizeof *t);
        t->moves_due = t->counts_due = true;
        keep_map(t, map);
        for (unsigned i = 0; i < map->n_streams; i++) {
            count_held(t, map, cluster_map_at(map, i), 1);
        }
    }
    memcpy(t->of_node, p->totals, sizeof t->of_node);
}

void totals_describe(struct controller *c, struct cluster_map *map, struct planner_cluster *out)
{
    if (totals_follow(c, map) == NULL) {
        struct planner_cluster *p = placement_view_build(c, map);
        totals_reset(c, map, p);
        placement_view_free(p);
    }
    placement_view_nodes(c, map, out);
    memcpy(out->totals, c->rec.moves->totals->of_node, sizeof out->totals);
    planner_prepare_nodes(out);
}

void totals_free(struct placement_totals *totals)
{
    if (totals != NULL) {
        cluster_map_unref(totals->map);
        free(totals);
    }
}
