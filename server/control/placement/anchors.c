/* See anchors.h. */
#include "server/control/placement/anchors.h"

#include "server/control/placement/placement.h"
#include "server/state/map/map_compaction.h"
#include "server/state/map/map_partitions.h"
#include "server/state/map/replica_count.h"

const struct map_stream *anchors_find_stream(const struct cluster_map *map,
                                             const struct map_stream *s)
{
    const struct map_stream *source = NULL;
    if (map_is_partitioned_copy(s)) {
        source = map_copy_source(map, s->account, s->name);
    } else if (s->n_shards > s->n_open && map_partitioned_copy(map, s) != NULL) {
        source = s;
    }
    bool is_live = source != NULL && source->status != STREAM_DELETING;
    return is_live && s->status != STREAM_DELETING ? source : NULL;
}

const struct map_shard *anchors_find_shard(const struct map_stream *source,
                                           const struct map_shard *s)
{
    if (source == NULL || s->coming) {
        return NULL;
    }
    const struct map_partition *p =
        map_partition(source, s->stream->n_partitions > 0 ? s->partition : s->shard);
    const struct map_shard *last = p != NULL ? map_partition_last(p) : NULL;
    return last != s ? last : NULL;
}

bool anchors_place_children(struct controller *c, const struct map_stream *s,
                            struct controller_entry *e)
{
    uint32_t nodes[REPLICAS_MAX];
    const uint32_t replicas = s->replicas;
    if (map_partitioned_copy(c->map, s) == NULL || replica_count_nodes(c->map) < replicas ||
        replica_count_list_settled(cluster_map_shard(s, e->parents[0]), nodes) != replicas) {
        return false;
    }
    struct controller_entry second = {.shards = e->shards - 1};
    bool placed = second.shards == 0 ||
                  (controller_place_shards(c, replicas, &second) && second.replicas == replicas);
    if (placed) {
        e->replicas = replicas;
        e->placement = xcalloc((size_t)e->shards * replicas, sizeof *nodes);
        memcpy(e->placement, nodes, replicas * sizeof *nodes);
    }
    if (placed && second.shards > 0) {
        memcpy(e->placement + replicas, second.placement, replicas * sizeof *nodes);
    }
    free(second.placement);
    return placed;
}

static bool may_prefer(const struct controller *c, const struct map_shard *s, uint32_t node)
{
    const struct map_replica *r = cluster_map_replica(s, node);
    return node != s->preferred_leader && !s->leader_pinned && r != NULL && !r->joining &&
           !r->leaving && node_takes_replicas(c, cluster_map_node(c->map, node));
}

void anchors_reconcile_leaders(struct controller *c, const struct cluster_map *map,
                               const struct map_stream *s)
{
    const struct map_stream *source = anchors_find_stream(map, s);
    for (unsigned i = 0; source != NULL && i < s->n_shards; i++) {
        const struct map_shard *anchor = anchors_find_shard(source, &s->shards[i]);
        if (anchor == NULL || !may_prefer(c, &s->shards[i], anchor->preferred_leader)) {
            continue;
        }
        struct controller_entry e = {.kind = CONTROLLER_PREFERRED,
                                     .group = s->shards[i].group,
                                     .replica_node = anchor->preferred_leader};
        /* The entry would undo a pin that is not applied yet. */
        if (controller_proposing(c, CONTROLLER_REPLICA) || !reconciler_propose(c, &e)) {
            return;
        }
    }
}
