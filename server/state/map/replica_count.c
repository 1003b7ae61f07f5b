/* See replica_count.h. */
#include "server/state/map/replica_count.h"

#include <stdlib.h>

#include "proto/base.h"
#include "server/state/controller_entry.h"
#include "server/state/map/map_internal.h"

enum { ENCODED_SPARE = 0x80 | REPLICAS_WITH_SPARE };

uint8_t replica_count_encode_wanted(uint32_t wanted, bool spare)
{
    return spare && wanted == REPLICAS_WITH_SPARE ? ENCODED_SPARE : (uint8_t)wanted;
}

uint32_t replica_count_decode_wanted(uint32_t encoded, bool *spare)
{
    *spare = encoded == ENCODED_SPARE;
    return *spare ? REPLICAS_WITH_SPARE : encoded;
}

uint32_t replica_count_without_spare(const struct map_stream *s, uint32_t count)
{
    return s->spare_replica ? (uint32_t)min_u64(count, REPLICAS_WITHOUT_SPARE) : count;
}

bool replica_count_is_valid(uint32_t replicas, uint32_t wanted)
{
    return replicas >= 1 && replicas <= STREAM_REPLICAS_MAX &&
           (wanted == 0 || (wanted >= replicas && wanted <= STREAM_REPLICAS_MAX));
}

unsigned replica_count_nodes(const struct cluster_map *map)
{
    unsigned n = 0;
    for (unsigned i = 0; i < map->n_nodes; i++) {
        n += map->nodes[i].state == NODE_ALIVE || map->nodes[i].state == NODE_DEAD;
    }
    return n;
}

static bool follows_owner(const struct map_stream *s)
{
    const struct internal_kind *kind = internal_stream_find(s->name, NULL);
    return kind != NULL && kind->replicas == INTERNAL_REPLICAS_OF_OWNER;
}

/* Returns the stream whose count an internal stream follows, or NULL. */
static const struct map_stream *find_followed(const struct cluster_map *map,
                                              const struct map_stream *s)
{
    return follows_owner(s) ? map_internal_owner(map, s->account, s->name) : NULL;
}

static bool follows_setting(const struct map_stream *s)
{
    const struct internal_kind *kind = internal_stream_find(s->name, NULL);
    return kind != NULL && kind->replicas == INTERNAL_REPLICAS_DEFAULT;
}

uint32_t replica_count_wanted(const struct cluster_map *map, const struct map_stream *s,
                              uint64_t setting)
{
    const struct map_stream *owner = find_followed(map, s);
    const struct map_stream *decider = owner != NULL ? owner : s;
    uint64_t wanted = decider->wanted_replicas;
    if (wanted == 0 && follows_setting(decider)) {
        wanted = min_u64(setting, STREAM_REPLICAS_MAX);
    } else if (decider->spare_replica && replica_count_nodes(map) < REPLICAS_WITH_SPARE) {
        wanted = REPLICAS_WITHOUT_SPARE;
    }
    return (uint32_t)max_u64(wanted, max_u64(decider->replicas, s->replicas));
}

uint32_t replica_count_required(const struct cluster_map *map, const struct map_stream *s,
                                uint64_t setting)
{
    uint32_t wanted = replica_count_wanted(map, s, setting);
    return wanted > s->replicas && replica_count_nodes(map) <= 1 ? s->replicas : wanted;
}

uint32_t replica_count_least(const struct map_stream *s)
{
    uint32_t most = replica_count_without_spare(s, s->replicas);
    return s->least_replicas != 0 ? (uint32_t)min_u64(s->least_replicas, most) : most;
}

uint32_t replica_count_nodes_needed(const struct map_stream *s, uint64_t setting)
{
    if (follows_owner(s) || s->status == STREAM_DELETING) {
        return 0;
    }
    uint32_t least = replica_count_least(s);
    return follows_setting(s) ? (uint32_t)min_u64(least, setting) : least;
}

bool replica_count_all_up(const struct cluster_map *map, unsigned nodes_up)
{
    unsigned remaining = 0;
    for (unsigned i = 0; i < map->n_nodes; i++) {
        remaining += map->nodes[i].state != NODE_DRAINING && map->nodes[i].state != NODE_REMOVED;
    }
    return nodes_up > 0 && nodes_up == remaining;
}

bool replica_count_may_shrink(const struct cluster_map *map, uint64_t setting, unsigned nodes_up)
{
    bool possible = replica_count_all_up(map, nodes_up);
    for (unsigned i = 0; possible && i < map->n_streams; i++) {
        const struct map_stream *s = cluster_map_at(map, i);
        possible = s->replicas <= nodes_up || replica_count_nodes_needed(s, setting) <= nodes_up;
    }
    return possible;
}

uint32_t replica_count_target(const struct cluster_map *map, const struct map_stream *s,
                              uint64_t setting, unsigned nodes_up, bool may_shrink)
{
    const struct map_stream *owner = find_followed(map, s);
    if (owner != NULL) {
        return owner->replicas;
    }
    if (may_shrink && s->replicas > nodes_up) {
        return nodes_up;
    }
    if (follows_setting(s) && s->replicas > setting) {
        /* A lower setting removes no copies, unless a drain needs that. */
        uint64_t fitting = max_u64(setting, replica_count_nodes(map));
        if (fitting < s->replicas) {
            return (uint32_t)fitting;
        }
    }
    uint64_t possible = min_u64(replica_count_wanted(map, s, setting), nodes_up);
    return (uint32_t)max_u64(s->replicas, possible);
}

uint32_t replica_count_to_restore(const char *name, uint32_t replicas, uint32_t wanted)
{
    return wanted != 0 || internal_stream_find(name, NULL) != NULL ? wanted : replicas;
}

unsigned replica_count_settled(const struct map_shard *s)
{
    unsigned n = 0;
    for (unsigned i = 0; i < s->n_replicas; i++) {
        n += !s->replicas[i].joining && !s->replicas[i].leaving;
    }
    return n;
}

unsigned replica_count_list_settled(const struct map_shard *s, uint32_t nodes[REPLICAS_MAX])
{
    unsigned n = 0;
    for (const struct map_replica *r = s->replicas; r < s->replicas + s->n_replicas; r++) {
        if (r->joining || r->leaving) {
            continue;
        }
        nodes[n++] = r->node;
        if (r->node == s->preferred_leader) {
            nodes[n - 1] = nodes[0];
            nodes[0] = r->node;
        }
    }
    return n;
}

unsigned replica_count_pending_shards(const struct map_stream *s)
{
    unsigned n = 0;
    for (unsigned i = 0; i < s->n_shards; i++) {
        const struct map_shard *shard = &s->shards[i];
        n += shard->n_replicas != s->replicas || replica_count_settled(shard) != s->replicas;
    }
    return n;
}

void replica_count_doubt_others(struct map_shard *s, const struct map_replica *lost)
{
    /* A group of two has no quorum without either member. */
    for (unsigned i = 0; s->n_replicas > 2 && i < s->n_replicas; i++) {
        s->replicas[i].doubtful |= &s->replicas[i] != lost;
    }
}

uint32_t replica_count_in_sync(const struct cluster_map *map, const struct map_stream *s)
{
    const char *setting = map_stream_config(s, "min.insync.replicas");
    if (setting == NULL || map->level < FEATURE_LEVEL_MIN_IN_SYNC) {
        return 0;
    }
    /* As in Kafka, the replication factor limits the setting. */
    uint64_t required =
        min_u64(strtoull(setting, NULL, 10), replica_count_without_spare(s, s->replicas));
    return required > s->replicas / 2 + 1 ? (uint32_t)required : 0;
}
