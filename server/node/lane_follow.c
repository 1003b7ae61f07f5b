/* See lane_follow.h. */
#include "server/node/lane_follow.h"

#include <string.h>

#include "server/node/node_impl.h"
#include "server/shard/shard_recovery.h"
#include "server/shard/shard_walks.h"
#include "server/state/map/map_streams.h"
#include "server/tiering/store/store_config.h"
#include "server/tiering/store/store_role.h"

/* Does what the map asks of a replica. Returns false if the replica is removed. */
static bool follow_replica(struct shard *s)
{
    shard_push_map(s);
    if (lane_is_unwanted(s)) {
        lane_remove_replica(s);
        return false;
    }
    shard_control_step(s);
    if (shard_recovery_is_due(s)) {
        shard_stir(s);
    }
    return true;
}

/* Returns true if the differences may affect what is reported about the shard. */
static bool changes_status(const struct map_stream *before, const struct map_shard *m)
{
    const struct map_shard *old = before != NULL ? cluster_map_shard(before, m->shard) : NULL;
    return old == NULL || old->coming != m->coming || old->ended != m->ended ||
           old->preferred_leader != m->preferred_leader || old->n_replicas != m->n_replicas ||
           memcmp(old->replicas, m->replicas, m->n_replicas * sizeof *m->replicas) != 0 ||
           before->settings.version != m->stream->settings.version ||
           old->superseded != m->superseded;
}

static void follow_change(struct lane *l, const struct map_change *change, bool late)
{
    for (unsigned i = 0; change->before != NULL && i < change->before->n_shards; i++) {
        uint64_t group = change->before->shards[i].group;
        struct shard *s = shard_find(l, group);
        if (s != NULL && cluster_map_shard_by_group(l->map, group) == NULL) {
            follow_replica(s);
        }
    }
    bool is_internal = change->after != NULL && map_stream_hidden(change->after);
    for (unsigned i = 0; change->after != NULL && i < change->after->n_shards; i++) {
        const struct map_shard *m = &change->after->shards[i];
        struct shard *s = shard_find(l, m->group);
        if (s == NULL) {
            lane_open_if_wanted(l, m, late);
        } else if (follow_replica(s) && changes_status(change->before, m)) {
            shard_queue_status(s);
            shard_watch(s);
            if (is_internal) {
                shard_mark_internal(s);
            }
        }
    }
}

/* The journal may have replicas of shards that no map since the node's start has had. */
static void follow_all(struct lane *l)
{
    bool replaced = store_role_in_lane(l) == STORE_ROLE_REPLACED;
    for (struct shard *s = LIST_FIRST(&l->shards), *next; s != NULL; s = next) {
        next = LIST_NEXT(s, others);
        if (replaced && s->direct == DIRECT_NO) {
            s->direct = DIRECT_UNKNOWN; /* see shard_direct_look() */
        }
        if (cluster_map_shard_by_group(l->map, s->group_id) == NULL) {
            follow_replica(s);
        }
    }
    l->walks.all_changed = true;
}

static uint64_t get_store_version(const struct cluster_map *map)
{
    const struct access_object *o = store_find_object(map, STORE_CONFIG_NAME);
    return o != NULL ? o->index : 0;
}

static void check_all(struct lane *l)
{
    for (struct shard *s = LIST_FIRST(&l->shards); s != NULL; s = LIST_NEXT(s, others)) {
        const struct map_shard *m = cluster_map_shard_by_group(l->map, s->group_id);
        sluice_assert(!lane_is_unwanted(s));
        sluice_assert(m == NULL || s->phase != SHARD_RUNNING ||
                      s->walks.is_internal == map_stream_hidden(m->stream));
    }
    for (unsigned i = 0; i < l->map->n_streams && l->new_groups != 0 && !l->stopping; i++) {
        const struct map_stream *stream = cluster_map_at(l->map, i);
        for (const struct map_shard *m = stream->shards; m < stream->shards + stream->n_shards;
             m++) {
            const struct map_replica *own = cluster_map_replica(m, l->node->identity.node_id);
            sluice_assert(own == NULL || own->leaving || !own->first ||
                          lane_for_group(l, m->group) != l || shard_find(l, m->group) != NULL ||
                          id_table_get(&l->newest_past, m->group) != NULL);
        }
    }
}

void lane_follow_map(struct lane *l, const struct cluster_map *earlier)
{
    const struct cluster_map *map = l->map;
    const struct map_node *own = cluster_map_node(map, l->node->identity.node_id);
    bool late = l->new_groups != 0;
    /* The first map with this incarnation has every group that existed when the node returned. */
    if (!late && !l->stopping && own != NULL && own->incarnation >= l->node->identity.incarnation) {
        l->new_groups = map->next_group;
    }
    if (earlier == NULL || (!late && l->new_groups != 0) || earlier->level != map->level ||
        get_store_version(earlier) != get_store_version(map)) {
        earlier = NULL;
        follow_all(l);
    }
    for (struct map_change c = {.earlier = earlier, .later = map}; cluster_map_next_change(&c);) {
        follow_change(l, &c, late);
    }
    if (earlier != NULL && earlier->jobs != map->jobs) {
        FOREACH_INTERNAL_SHARD(s, l)
        {
            if (s->direct == DIRECT_PUTS) { /* its delivery may be draining */
                shard_queue_status(s);
            }
        }
    }
    if (late && settings_compares_all(&l->node->settings, map->n_shards)) {
        check_all(l);
    }
}
