/* See shard_route.h. */
#include "server/front/shard_route.h"

#include "raft/links.h"
#include "server/lane/leader_hints.h"
#include "server/shard/shard.h"

enum { HINT_LIFETIME_MS = 2000 };

const struct map_shard *front_find_shard(const struct lane *l, const uint8_t stream_id[16],
                                         uint32_t shard)
{
    const struct map_stream *s =
        l->map != NULL ? cluster_map_stream_by_id(l->map, stream_id) : NULL;
    return s != NULL ? cluster_map_shard(s, shard) : NULL;
}

uint32_t front_router_leader(const struct front_router *r, const uint8_t stream_id[16],
                             uint32_t shard)
{
    struct lane *l = r->lane;
    const struct map_shard *s = front_find_shard(l, stream_id, shard);
    if (s == NULL) {
        return 0;
    }
    const struct shard *replica = shard_find(l, s->group);
    if (replica != NULL && replica->group != NULL && group_leader(replica->group) != 0) {
        return raft_id_node(group_leader(replica->group));
    }
    const struct front_leader_hint *hint = &r->hints[s->group % FRONT_LEADER_HINTS];
    if (hint->group == s->group && env_now_ms(l->env) < hint->expires_ms) {
        return hint->node;
    }
    return lane_shard_leader(l, s);
}

uint32_t front_find_replica_in_zone(const struct lane *l, const uint8_t stream_id[16],
                                    uint32_t shard)
{
    const char *zone = lane_get_zone(l);
    const struct map_shard *s =
        zone[0] != '\0' && l->groups != NULL ? front_find_shard(l, stream_id, shard) : NULL;
    for (unsigned i = 0; s != NULL && i < s->n_replicas; i++) {
        const struct map_node *node = cluster_map_node(l->map, s->replicas[i].node);
        if (node != NULL && node->id != l->node->identity.node_id && !s->replicas[i].joining &&
            strcmp(node->zone, zone) == 0 && links_peer_up(groups_links(l->groups), node->id)) {
            return node->id;
        }
    }
    return 0;
}

uint32_t front_find_replica(const struct lane *l, const uint8_t stream_id[16], uint32_t shard,
                            unsigned turn)
{
    const struct map_shard *s = front_find_shard(l, stream_id, shard);
    return s != NULL && s->n_replicas > 0 ? s->replicas[turn % s->n_replicas].node : 0;
}

void front_router_set_leader(struct front_router *r, const uint8_t stream_id[16], uint32_t shard,
                             uint32_t node)
{
    const struct map_shard *s = front_find_shard(r->lane, stream_id, shard);
    if (s != NULL) {
        r->hints[s->group % FRONT_LEADER_HINTS] =
            (struct front_leader_hint){s->group, env_now_ms(r->lane->env) + HINT_LIFETIME_MS, node};
    }
}

void front_router_avoid(struct front_router *r, const uint8_t stream_id[16], uint32_t shard,
                        uint32_t node)
{
    const struct map_shard *s = front_find_shard(r->lane, stream_id, shard);
    if (s == NULL || s->n_replicas == 0) {
        return;
    }
    unsigned next = 0;
    for (unsigned i = 0; i < s->n_replicas; i++) {
        if (s->replicas[i].node == node) {
            next = (i + 1) % s->n_replicas;
        }
    }
    front_router_set_leader(r, stream_id, shard, s->replicas[next].node);
}
