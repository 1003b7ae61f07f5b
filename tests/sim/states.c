/* states.c: the machines of the controller and of the shards are deterministic: whoever applied the same entries, from the first one on or from a snapshot, is in the same
 * state. A field that a snapshot forgets or that a restart spoils shows here, also where no client would ever notice. */
#include "tests/sim/world.h"

#include "proto/base.h"
#include "server/lane/lane.h"
#include "server/node/node_impl.h"
#include "server/shard/shard.h"

#include <stdlib.h>

static uint64_t mix(uint64_t h, uint64_t v) { return (h ^ v) * 0x9e3779b97f4a7c15u ^ h >> 29; }

static uint64_t mix_bytes(uint64_t h, const void *data, size_t n)
{
    const uint8_t *p = data;
    for (size_t i = 0; i < n; i++) {
        h = mix(h, p[i]);
    }
    return h;
}

/* ---- the controller's ---- */

static uint64_t map_shard_hash(uint64_t h, const struct map_shard *s)
{
    h = mix(mix(mix(h, s->group), s->generation), s->preferred_leader);
    h = mix(mix(h, s->shard), s->coming + 2u * s->closed + 4u * s->ended + 8u * s->opened);
    h = mix(mix(mix(mix(h, s->ended_offset), s->ended_ms), s->reshard), s->created_s);
    h = mix_bytes(mix_bytes(h, s->first.b, 16), s->last.b, 16);
    for (unsigned i = 0; i < s->n_parents; i++) {
        h = mix(h, s->parents[i]);
    }
    for (unsigned i = 0; i < s->n_children; i++) {
        h = mix(h, s->children[i]);
    }
    for (unsigned i = 0; i < s->n_replicas; i++) {
        h = mix(mix(h, (uint64_t)s->replicas[i].node << 32 | s->replicas[i].generation), s->replicas[i].joining + 2u * s->replicas[i].leaving);
    }
    return h;
}

static uint64_t map_hash(const struct cluster_map *m)
{
    uint64_t h = mix(m->n_nodes, m->n_streams);
    for (unsigned i = 0; i < m->n_nodes; i++) {
        h = mix(mix(mix(h, m->nodes[i].id), m->nodes[i].state), m->nodes[i].incarnation);
    }
    for (unsigned i = 0; i < m->n_streams; i++) {
        const struct map_stream *s = cluster_map_at(m, i);
        h = mix(mix(mix(mix(h, s->status), s->next_shard), s->target), s->n_consumers);
        h = mix(mix(mix(h, s->settings.version), s->settings.retention_hours), s->settings.limits_off);
        for (unsigned k = 0; k < s->n_reshards; k++) {
            h = mix(mix(h, s->reshards[k].id), s->reshards[k].decided);
        }
        for (unsigned k = 0; k < s->n_shards; k++) {
            h = map_shard_hash(h, &s->shards[k]);
        }
    }
    return h;
}

static void check_maps(struct world *w)
{
    const struct cluster_map *first = NULL;
    unsigned who = 0;
    for (unsigned i = 0; i < w->n_nodes; i++) {
        const struct cluster_map *m = w->nodes[i].node != NULL ? w->nodes[i].node->map : NULL;
        if (m == NULL) {
            continue;
        }
        if (first == NULL || m->version > first->version) {
            first = m;
            who = i + 1;
        } else if (m->version == first->version && map_hash(m) != map_hash(first)) {
            world_fail(w, 1, "nodes %u and %u have different maps of version %llu", who, i + 1, (unsigned long long)m->version);
            return;
        }
    }
}

/* ---- the shards' ---- */

/* Not the bytes of a snapshot: those lack what a snapshot forgets. */
static uint64_t shard_hash(const struct shard_state *s)
{
    uint64_t h = mix(s->opened + 2u * s->closed, s->next);
    h = mix(mix(mix(mix(h, s->first), s->time_ms), s->reshard), s->settings.version);
    h = mix(mix(mix(h, s->settings.retention_hours), s->identity.shard), s->identity.created_s);
    for (unsigned i = 0; i < s->n_children; i++) {
        h = mix(h, s->children[i]);
    }
    size_t n = dedupe_encoded_size(s->dedupe);
    uint8_t *bytes = xmalloc(n);
    dedupe_encode(s->dedupe, bytes);
    h = mix_bytes(h, bytes, n);
    free(bytes);
    const struct fences *fences = dedupe_fences(s->dedupe);
    n = fences_encoded_size(fences);
    bytes = xmalloc(n + 1);
    fences_encode(fences, bytes);
    h = mix_bytes(h, bytes, n);
    free(bytes);
    return h;
}

static struct shard *shard_on(const struct node *n, uint64_t group)
{
    for (unsigned k = 0; n != NULL && n->phase == NODE_PHASE_RUNNING && k < n->shared.n_lanes; k++) {
        struct shard *s = n->shared.lanes[k] != NULL && n->shared.lanes[k]->serving ? shard_find(n->shared.lanes[k], group) : NULL;
        if (s != NULL && s->phase == SHARD_RUNNING && s->group != NULL) {
            return s;
        }
    }
    return NULL;
}

static void check_shard(struct world *w, const struct map_shard *m)
{
    const struct shard *first = NULL;
    unsigned who = 0;
    for (unsigned i = 0; i < w->n_nodes; i++) {
        const struct shard *s = w->nodes[i].up ? shard_on(w->nodes[i].node, m->group) : NULL;
        if (s == NULL || group_commit_index(s->group) == 0) {
            continue;
        }
        if (first == NULL) {
            first = s;
            who = i + 1;
        } else if (group_commit_index(s->group) == group_commit_index(first->group) && shard_hash(&s->state) != shard_hash(&first->state)) {
            world_fail(w, 1, "shard %u of %s: nodes %u and %u applied the same %llu entries and are in different states", m->shard, m->stream->name, who, i + 1,
                       (unsigned long long)group_commit_index(s->group));
            return;
        }
    }
}

void states_check(struct world *w)
{
    check_maps(w);
    const struct cluster_map *m = world_map(w);
    for (unsigned k = 0; m != NULL && k < m->n_streams; k++) {
        for (unsigned i = 0; i < cluster_map_at(m, k)->n_shards; i++) {
            check_shard(w, &cluster_map_at(m, k)->shards[i]);
        }
    }
}
