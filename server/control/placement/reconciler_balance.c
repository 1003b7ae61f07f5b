/* reconciler_balance.c: moves leaderships and replicas to less loaded nodes, by the rules of
 * state/balance_plan.h. There is one move per round, and only while the cluster is healthy:
 *
 * - Leaderships move once every eligible node has been up for some seconds. A shard's load is the
 *   mean of its leaders' reports over about a minute, so a burst moves nothing.
 * - Replicas move once the nodes have been up for longer, no shard lacks a leader or a replica, and
 *   no node is draining. At most BALANCE_MOVES_MAX moves are in flight. Streams that are being
 *   split or merged are left alone.
 * - An explicit request (controller_rebalance.c) moves replicas even if the setting rebalance is
 *   false, and does not wait for recently started nodes. All other conditions still apply. */
#include <stdlib.h>
#include <string.h>

#include "server/control/placement/placement_impl.h"
#include "server/control/streams/stream_events.h"

enum {
    /* time between rounds; the setting test_balance_ms overrides this and the next two */
    ROUND_MS = 2000,
    LEADERS_STABLE_MS = 5000,
    REPLICAS_STABLE_MS = 20000,
    /* a leader must have observed a shard for this long before its load counts */
    LOAD_OBSERVED_MIN_MS = 10000,
    LOAD_ROUNDS = 32,      /* approximate number of rounds over which the load is averaged */
    LOAD_PAUSE_MS = 60000, /* a leadership that was moved because of load stays put for this long */
    /* an explicit rebalance request expires when nothing has moved for this long */
    REQUEST_IDLE_MS = 3600000
};

static uint64_t wait_ms(const struct controller *c, uint64_t normal_ms)
{
    uint64_t test = c->settings->test_balance_ms;
    return test != 0 ? test : normal_ms;
}

/* ---- observing the cluster ---- */

/* Updates the moving average of a shard's write load. After a leader change the old value is kept
 * until the new leader has observed the shard for long enough. */
static void update_mean_load(struct controller *c, struct actual_group *a)
{
    uint64_t now = controller_now(c);
    const struct replica_heat *h = a->heat;
    uint64_t seen_ms = h != NULL ? h->observed_ms + (now - a->heat_ms) : now - a->since_ms;
    if (a->leader == 0 || seen_ms < LOAD_OBSERVED_MIN_MS) {
        return;
    }
    uint64_t load =
        h != NULL ? h->bytes_per_s - min_u64(h->bytes_per_s, h->refused_bytes_per_s) : 0;
    if (!a->load_known) {
        a->load = load;
        a->load_known = true;
    }
    a->load = (a->load * (LOAD_ROUNDS - 1) + load) / LOAD_ROUNDS;
}

static void update_mean_loads(struct controller *c)
{
    for (size_t i = 0; i < c->actual.cap; i++) {
        if (c->actual.slots[i].id != 0) {
            update_mean_load(c, c->actual.slots[i].value);
        }
    }
}

/* Marks a node's disk as tight when its free space falls below a quarter of the median of all live
 * nodes, and clears the mark at half of the median. */
static void update_disk_pressure(struct controller *c)
{
    uint64_t free_bytes[NODES_MAX];
    unsigned n = 0;
    for (unsigned i = 0; i < c->n_actual_nodes; i++) {
        const struct actual_node *a = &c->actual_nodes[i];
        if (!node_up(c, a->id)) {
            continue;
        }
        unsigned at = n++;
        for (; at > 0 && free_bytes[at - 1] > a->disk_free; at--) {
            free_bytes[at] = free_bytes[at - 1];
        }
        free_bytes[at] = a->disk_free;
    }
    for (unsigned i = 0; i < c->n_actual_nodes && n > 0; i++) {
        struct actual_node *a = &c->actual_nodes[i];
        a->disk_tight = a->disk_free < free_bytes[n / 2] / (a->disk_tight ? 2 : 4);
    }
}

static unsigned node_index(const struct cluster_map *map, uint32_t node)
{
    unsigned i = 0;
    while (i < map->n_nodes && map->nodes[i].id != node) {
        i++;
    }
    return i;
}

static unsigned zone_of(const struct cluster_map *map, unsigned node)
{
    const char *zone = map->nodes[node].zone;
    for (unsigned i = 0; i < node && zone[0] != '\0'; i++) {
        if (strcmp(map->nodes[i].zone, zone) == 0) {
            return i;
        }
    }
    return node;
}

static void snapshot_nodes(struct controller *c, struct balance_view *v)
{
    uint64_t now = controller_now(c);
    uint64_t up_ms = UINT64_MAX;
    for (unsigned i = 0; i < v->map->n_nodes; i++) {
        const struct map_node *n = &v->map->nodes[i];
        const struct actual_node *a = actual_node(c, n->id);
        struct balance_node *to = &v->nodes[i];
        to->zone = zone_of(v->map, i);
        to->gives = node_takes_replicas(c, n);
        to->takes = to->gives && !a->disk_full && !a->keys_unfit;
        to->leads = to->takes && !unfit_to_lead(c, n->id);
        to->low_on_space = a != NULL && a->disk_tight;
        up_ms = to->gives ? min_u64(up_ms, now - a->up_since_ms) : up_ms;
    }
    uint64_t leaders_ms = c->rec.balance_asked ? 0 : wait_ms(c, LEADERS_STABLE_MS);
    uint64_t replicas_ms = c->rec.balance_asked ? 0 : wait_ms(c, REPLICAS_STABLE_MS);
    v->state.leaders_wait_ms = leaders_ms - min_u64(leaders_ms, up_ms);
    v->state.replicas_wait_ms = replicas_ms - min_u64(replicas_ms, up_ms);
}

static bool is_replaced(const struct map_shard *s, const struct map_replica *r)
{
    for (unsigned i = 0; i < s->n_replicas; i++) {
        const struct map_replica *by = &s->replicas[i];
        if (by->replaces_node == r->node && by->replaces_generation == r->generation) {
            return true;
        }
    }
    return false;
}

/* Adds a shard's replicas to the view. Returns true if its replica set is changing. */
static bool snapshot_replicas(struct balance_view *v, const struct map_shard *s,
                              struct balance_shard *to)
{
    bool changes = false;
    for (unsigned i = 0; i < s->n_replicas; i++) {
        const struct map_replica *r = &s->replicas[i];
        unsigned node = node_index(v->map, r->node);
        if (node == v->map->n_nodes) {
            changes = true;
            continue;
        }
        v->state.dead = v->map->nodes[node].state == NODE_DEAD ? r->node : v->state.dead;
        v->state.drains = v->map->nodes[node].state == NODE_DRAINING ? r->node : v->state.drains;
        v->state.unwell = v->state.unwell || (r->joining && r->replaces_node == 0);
        changes = changes || r->joining || r->leaving;
        if (!r->leaving && !is_replaced(s, r)) {
            to->nodes[to->n_nodes++] = (uint8_t)node;
        }
    }
    v->state.moving += changes;
    return changes;
}

static void snapshot_shard(struct controller *c, struct balance_view *v, const struct map_shard *s,
                           unsigned stream)
{
    struct balance_shard *to = &v->shards[v->in.n_shards];
    *to = (struct balance_shard){.group = s->group, .stream = stream, .closed = s->closed};
    bool changes = snapshot_replicas(v, s, to);
    unsigned leader = node_index(v->map, s->preferred_leader);
    if (leader == v->map->n_nodes) {
        return; /* the shard must get another preferred leader first */
    }
    to->leader = (uint8_t)leader;
    struct actual_group *a = actual_group(c, s->group);
    bool moved =
        a != NULL && a->balanced_ms != 0 && controller_now(c) < a->balanced_ms + LOAD_PAUSE_MS;
    to->leader_stays = changes || moved;
    to->replicas_stay = changes || !group_led(c, a) || s->stream->status != STREAM_ACTIVE ||
                        s->stream->n_reshards > 0 || s->stream->target != 0;
    if (a != NULL && v->map->level >= FEATURE_LEVEL_SCALING) {
        /* below this level, some nodes report no load */
        to->kib_per_s = (uint32_t)min_u64(a->load >> 10, UINT32_MAX);
    }
    v->in.n_shards++;
}

void balance_look(struct controller *c, const struct cluster_map *map, unsigned unwell,
                  struct balance_view *v)
{
    *v = (struct balance_view){.map = map};
    v->state.off = !c->settings->rebalance && !c->rec.balance_asked;
    v->state.unwell = unwell > 0;
    size_t shards = 0;
    for (unsigned i = 0; i < map->n_streams; i++) {
        shards += map->streams[i].n_shards;
    }
    v->shards = xcalloc(shards + 1, sizeof *v->shards);
    update_disk_pressure(c);
    snapshot_nodes(c, v);
    for (unsigned i = 0; i < map->n_streams; i++) {
        for (unsigned k = 0; k < map->streams[i].n_shards; k++) {
            snapshot_shard(c, v, &map->streams[i].shards[k], i);
        }
    }
    v->in.nodes = v->nodes;
    v->in.n_nodes = map->n_nodes;
    v->in.shards = v->shards;
}

/* ---- making moves ---- */

static void record_move(struct controller *c, const struct balance_view *v,
                        const struct map_shard *s, const struct balance_move *move)
{
    const struct stream_event e = {.kind = move->reason < BALANCE_ZONES ? STREAM_EVENT_LEADERSHIP
                                                                        : STREAM_EVENT_REPLICA,
                                   .ms = controller_time(c),
                                   .shard = s->shard,
                                   .from = v->map->nodes[move->from].id,
                                   .to = v->map->nodes[move->to].id,
                                   .reason = move->reason};
    stream_event_record(&c->rec.events, c->o.log, s->stream, &e);
}

static enum balance_hold move_leader(struct controller *c, const struct balance_view *v)
{
    struct balance_move move;
    enum balance_hold hold = balance_next_leader(&v->in, &v->state, &move);
    if (hold != BALANCE_FREE) {
        return hold;
    }
    const struct map_shard *s = cluster_map_shard_by_group(v->map, v->shards[move.shard].group);
    struct controller_entry e = {
        .kind = CONTROLLER_PREFERRED, .group = s->group, .replica_node = v->map->nodes[move.to].id};
    struct actual_group *a = actual_group(c, s->group);
    if (reconciler_propose(c, &e)) {
        record_move(c, v, s, &move);
        if (move.reason == BALANCE_LOAD && a != NULL) {
            a->balanced_ms = controller_now(c);
        }
    }
    return hold;
}

static enum balance_hold move_replica(struct controller *c, const struct balance_view *v)
{
    struct balance_move move;
    enum balance_hold hold = balance_next_replica(&v->in, &v->state, &move);
    if (hold != BALANCE_FREE) {
        return hold;
    }
    const struct map_shard *s = cluster_map_shard_by_group(v->map, v->shards[move.shard].group);
    const struct map_replica *r = cluster_map_replica(s, v->map->nodes[move.from].id);
    struct controller_entry e = {.kind = CONTROLLER_REPLICA,
                                 .op = REPLICA_OP_MOVE,
                                 .group = s->group,
                                 .replica_node = r->node,
                                 .replica_generation = r->generation,
                                 .to_node = v->map->nodes[move.to].id};
    if (reconciler_propose(c, &e)) {
        record_move(c, v, s, &move);
    }
    return hold;
}

void reconcile_balance(struct controller *c, const struct cluster_map *map, unsigned unwell)
{
    uint64_t now = controller_now(c);
    if (now < c->rec.balance_ms || c->rec.proposals > 0) {
        return;
    }
    c->rec.balance_ms = now + wait_ms(c, ROUND_MS);
    update_mean_loads(c);
    struct balance_view v;
    balance_look(c, map, unwell, &v);
    enum balance_hold leader = move_leader(c, &v);
    enum balance_hold replica = leader == BALANCE_FREE ? BALANCE_FREE : move_replica(c, &v);
    if (leader == BALANCE_FREE || replica == BALANCE_FREE || v.state.moving > 0) {
        c->rec.balance_asked_ms = now;
    }
    bool done = leader == BALANCE_EVEN && replica == BALANCE_EVEN && v.state.moving == 0;
    c->rec.balance_asked =
        c->rec.balance_asked && !done && now < c->rec.balance_asked_ms + REQUEST_IDLE_MS;
    free(v.shards);
}

void balance_ask(struct controller *c)
{
    c->rec.balance_asked = true;
    c->rec.balance_asked_ms = controller_now(c);
    c->rec.balance_ms = 0;
    c->rec.stirred = true;
}
