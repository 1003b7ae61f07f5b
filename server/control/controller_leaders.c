/* controller_leaders.c: builds the lanes' leader hints (lane/leader_hints.h).
 *
 * A node's own replicas know their leaders. For the other shards, and for the replicas that are out
 * of sync, the controller's leader adds its hints to the replies to reports. Nothing is done in a
 * cluster without a Kafka port. */
#include <stdlib.h>
#include <string.h>

#include "proto/util/array.h"
#include "server/control/controller_impl.h"
#include "server/control/health/leader_change.h"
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
               : leader_hints_find(c->leaders.received, group);
}

/* Returns the sorted hints, which the caller frees. */
static uint64_t *collect_hints(const struct controller *c, size_t *n)
{
    size_t shards = 0;
    for (unsigned i = 0; i < c->map->n_streams; i++) {
        shards += cluster_map_at(c->map, i)->n_shards;
    }
    uint64_t *hints = xmalloc((shards + 1) * sizeof *hints);
    *n = 0;
    for (unsigned i = 0; i < c->map->n_streams; i++) {
        const struct map_stream *s = cluster_map_at(c->map, i);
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

/* Returns the sorted replicas that are out of sync, which the caller frees. A new leader of the
 * controller keeps its predecessor's list until the nodes have reported. */
static uint64_t *collect_out_of_sync(struct controller *c, size_t *n)
{
    const struct leader_hints *h = c->out_of_sync.received;
    bool is_new = controller_now(c) < c->leading_since_ms + REPORT_LATE_MS;
    if (!controller_ready(c) || (is_new && h != NULL && h->n > 0)) {
        c->hints_dirty = controller_ready(c);
        *n = h != NULL ? h->n : 0;
        return *n > 0 ? memcpy(xmalloc(*n * sizeof *h->hints), h->hints, *n * sizeof *h->hints)
                      : NULL;
    }
    uint64_t *hints = NULL;
    size_t capacity = 0;
    for (size_t i = 0; i < c->actual.cap; i++) {
        const struct actual_group *a = c->actual.slots[i].id != 0 ? c->actual.slots[i].value : NULL;
        for (unsigned k = 0; a != NULL && k < a->n_peers; k++) {
            const struct group_peer *p = &a->peers[k];
            if (p->voter && !leader_change_is_in_sync(c, a, p)) {
                ARRAY_GROW(hints, *n, capacity, 16);
                hints[(*n)++] = a->group << LEADER_HINT_NODE_BITS | raft_id_node(p->raft_id);
            }
        }
    }
    if (*n > 0) {
        qsort(hints, *n, sizeof *hints, compare_hints);
    }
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

static void install_leaders(struct lane *l, void *hints)
{
    free(l->leaders);
    l->leaders = hints;
}

static void install_out_of_sync(struct lane *l, void *hints)
{
    free(l->out_of_sync);
    l->out_of_sync = hints;
}

/* Returns true if the hints differ from *stored, which they then replace. */
static bool store_hints(struct leader_hints **stored, const uint64_t *hints, size_t n)
{
    if (hints_equal(*stored, hints, n)) {
        return false;
    }
    free(*stored);
    *stored = copy_hints(hints, n);
    return true;
}

/* Frees `hints`. */
static void publish_hints(struct controller *c, struct leader_hints **published, uint64_t *hints,
                          size_t n, void (*install)(struct lane *, void *))
{
    bool changed = store_hints(published, hints, n);
    for (unsigned i = 0; changed && i < c->o.node->n_lanes; i++) {
        lane_run(c->o.node->lanes[i], install, copy_hints(hints, n));
    }
    free(hints);
}

void controller_leaders_publish(struct controller *c)
{
    if (c->map == NULL || (!c->hints_dirty && c->hints_map_version == c->map->version)) {
        return;
    }
    c->hints_dirty = false;
    c->hints_map_version = c->map->version;
    bool has_kafka = has_kafka_port(c->map);
    size_t n = 0;
    uint64_t *hints = has_kafka ? collect_hints(c, &n) : NULL;
    publish_hints(c, &c->leaders.published, hints, n, install_leaders);
    n = 0;
    hints = has_kafka ? collect_out_of_sync(c, &n) : NULL;
    publish_hints(c, &c->out_of_sync.published, hints, n, install_out_of_sync);
}

void controller_leaders_fill(const struct controller *c, Sluice__ReportReply *reply)
{
    if (c->leaders.published != NULL) {
        reply->leaders = c->leaders.published->hints;
        reply->n_leaders = c->leaders.published->n;
    }
    if (c->out_of_sync.published != NULL) {
        reply->out_of_sync = c->out_of_sync.published->hints;
        reply->n_out_of_sync = c->out_of_sync.published->n;
    }
}

void controller_leaders_receive(struct controller *c, const Sluice__ReportReply *reply)
{
    c->hints_dirty |= store_hints(&c->leaders.received, reply->leaders, reply->n_leaders);
    c->hints_dirty |=
        store_hints(&c->out_of_sync.received, reply->out_of_sync, reply->n_out_of_sync);
}

void controller_leaders_close(struct controller *c)
{
    free(c->leaders.received);
    free(c->leaders.published);
    free(c->out_of_sync.received);
    free(c->out_of_sync.published);
}
