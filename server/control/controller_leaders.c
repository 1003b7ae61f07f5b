/* controller_leaders.c: builds the lanes' leader hints (lane/leader_hints.h).
 *
 * A node's own replicas know their leaders. For the other shards, the controller's leader adds its
 * hints to the replies to reports. Nothing is done in a cluster without a Kafka port. */
#include <stdlib.h>
#include <string.h>

#include "server/control/controller_impl.h"
#include "server/lane/lane.h"
#include "server/lane/leader_hints.h"

static struct leader_hints *copy_hints(const uint64_t *hints, size_t n)
{
    struct leader_hints *h = xmalloc(sizeof *h + n * sizeof h->hints[0]);
    h->n = n;
    for (size_t i = 0; i < n; i++) {
        h->hints[i] = hints[i];
    }
    return h;
}

static bool hints_equal(const struct leader_hints *h, const uint64_t *hints, size_t n)
{
    return n == (h != NULL ? h->n : 0) &&
           (n == 0 || memcmp(h->hints, hints, n * sizeof *hints) == 0);
}

static int compare_hints(const void *a, const void *b)
{
    uint64_t x = *(const uint64_t *)a, y = *(const uint64_t *)b;
    return (x > y) - (x < y);
}

static uint32_t find_leader(const struct controller *c, uint64_t group)
{
    if (controller_ready(c)) {
        return controller_shard_leader(c, group);
    }
    const struct replica_status *own = id_table_get(&c->own_index, group);
    return own != NULL && !own->lost && own->leader != 0
               ? raft_id_node(own->leader)
               : leader_hints_find(c->hints_received, group);
}

/* Returns the sorted hints, which the caller frees. */
static uint64_t *collect_hints(const struct controller *c, size_t *n)
{
    size_t shards = 0;
    for (unsigned i = 0; i < c->map->n_streams; i++) {
        shards += c->map->streams[i].n_shards;
    }
    uint64_t *hints = xmalloc((shards + 1) * sizeof *hints);
    *n = 0;
    for (unsigned i = 0; i < c->map->n_streams; i++) {
        const struct map_stream *s = &c->map->streams[i];
        for (unsigned k = 0; k < s->n_shards; k++) {
            uint32_t leader = find_leader(c, s->shards[k].group);
            if (leader != 0 && leader != cluster_map_node_with(c->map, &s->shards[k])) {
                hints[(*n)++] = s->shards[k].group << LEADER_HINT_NODE_BITS | leader;
            }
        }
    }
    qsort(hints, *n, sizeof *hints, compare_hints);
    return hints;
}

static bool has_kafka_port(const struct cluster_map *map)
{
    for (unsigned i = 0; i < map->n_nodes; i++) {
        if (map->nodes[i].kafka_port != 0) {
            return true;
        }
    }
    return map->listeners != NULL;
}

static void install_hints(struct lane *l, void *hints)
{
    free(l->leaders);
    l->leaders = hints;
}

void controller_leaders_publish(struct controller *c)
{
    if (c->map == NULL || (!c->hints_dirty && c->hints_map_version == c->map->version)) {
        return;
    }
    c->hints_dirty = false;
    c->hints_map_version = c->map->version;
    size_t n = 0;
    uint64_t *hints = has_kafka_port(c->map) ? collect_hints(c, &n) : NULL;
    if (!hints_equal(c->hints, hints, n)) {
        free(c->hints);
        c->hints = copy_hints(hints, n);
        for (unsigned i = 0; i < c->o.node->n_lanes; i++) {
            lane_run(c->o.node->lanes[i], install_hints, copy_hints(hints, n));
        }
    }
    free(hints);
}

void controller_leaders_fill(const struct controller *c, Sluice__ReportReply *reply)
{
    if (c->hints != NULL) {
        reply->leaders = c->hints->hints;
        reply->n_leaders = c->hints->n;
    }
}

void controller_leaders_receive(struct controller *c, const Sluice__ReportReply *reply)
{
    if (!hints_equal(c->hints_received, reply->leaders, reply->n_leaders)) {
        free(c->hints_received);
        c->hints_received = copy_hints(reply->leaders, reply->n_leaders);
        c->hints_dirty = true;
    }
}
