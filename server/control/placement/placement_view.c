/* See placement_view.h. */
#include <stdlib.h>
#include <string.h>

#include "proto/util/lower_bound.h"
#include "server/control/controller_links.h"
#include "server/control/controller_status.h"
#include "server/control/health/node_verdicts.h"
#include "server/control/placement/anchors.h"
#include "server/control/placement/node_history.h"
#include "server/control/placement/placement_impl.h"

enum {
    DRAINING_LOST_MS = 5000, /* a draining node that is down for this long is not waited for */
    FAILING_MS = 60000,      /* at most; replace-after-s may be shorter */
    NO_PROGRESS_MS = 120000,
    LEADER_PAUSE_MS = 60000 /* a leadership that was moved because of load stays for this long */
};

/* ---- nodes ---- */

static unsigned find_zone(const struct cluster_map *map, unsigned node)
{
    const char *zone = map->nodes[node].zone;
    for (unsigned i = 0; i < node && zone[0] != '\0'; i++) {
        if (strcmp(map->nodes[i].zone, zone) == 0) {
            return i;
        }
    }
    return node;
}

/* An older node does not report its reserve, which is then taken to be like this node's. */
static void describe_disk(const struct controller *c, const struct actual_node *a,
                          struct planner_node *out)
{
    uint64_t reserve = a->reports_space ? a->disk_reserve : c->settings->disk_reserve;
    uint64_t writable = a->disk_free + a->journals.pool;
    if (a->disk_size != 0) { /* the free space is measured less often than the journals */
        writable = min_u64(writable, a->disk_size - min_u64(a->disk_size, a->journals.segments));
    }
    out->disk_known = a->disk_free != 0 || a->disk_size != 0;
    writable += a->journals.reclaimable;
    out->available = writable - min_u64(writable, reserve);
    out->reclaimable = min_u64(a->journals.reclaimable, out->available);
    out->stored = a->journals.segments - a->journals.reclaimable;
    out->full = a->disk_full;
    out->steady_capacity = a->steady_capacity;
}

void placement_view_follow_capacity(const struct controller *c, struct actual_node *a)
{
    enum { JITTER_DIVISOR = 50, JITTER_MS = 10000 };
    struct planner_node n = {0};
    describe_disk(c, a, &n);
    uint64_t capacity = a->reports_space ? n.available + n.stored : 0;
    uint64_t change = max_u64(capacity, a->steady_capacity) - min_u64(capacity, a->steady_capacity);
    if (a->steady_capacity != 0 && change <= capacity / JITTER_DIVISOR) {
        a->capacity_confirmed_ms = a->heard_ms;
    } else if (a->steady_capacity == 0 || a->heard_ms - a->capacity_confirmed_ms >= JITTER_MS) {
        a->steady_capacity = capacity;
        a->capacity_confirmed_ms = a->heard_ms;
    }
}

/* The links show a crash seconds before the node's reports are overdue. */
static bool is_fit(const struct controller *c, const struct actual_node *a)
{
    return a != NULL && node_up(c, a->id) && controller_node_alive(c, a->id) && !a->stopping &&
           !a->stalled && !node_is_unstable(c, a) &&
           (verdicts_faults(c, a->id) & CONDITION(KEYS_CLOSED)) == 0;
}

static struct planner_node describe_node(const struct controller *c, const struct map_node *n)
{
    const struct actual_node *a = actual_node(c, n->id);
    uint64_t now = controller_now(c);
    uint64_t down_ms = node_down_ms(c, n->id);
    uint64_t replace_ms = c->settings->replace_after_s * 1000;
    bool given_up = node_unstable_ms(c, a) > replace_ms;
    uint64_t unfit_ms = a != NULL && a->unfit_since_ms != 0 ? now - a->unfit_since_ms : 0;
    struct planner_node out = {.id = n->id,
                               .lanes = (uint8_t)controller_node_lanes(c, n->id),
                               .member = n->state == NODE_ALIVE || n->state == NODE_DEAD,
                               .draining = n->state == NODE_DRAINING,
                               .up = node_up(c, n->id) && !given_up};
    out.lost = n->lost || given_up || down_ms > (out.draining ? DRAINING_LOST_MS : replace_ms);
    out.fit = n->state == NODE_ALIVE && is_fit(c, a);
    out.expected = n->state == NODE_ALIVE && a == NULL && controller_node_alive(c, n->id);
    out.failing = given_up || max_u64(down_ms, unfit_ms) > min_u64(replace_ms, FAILING_MS);
    if (a != NULL) {
        describe_disk(c, a, &out);
        out.leads = out.fit && !out.full && !unfit_to_lead(c, n->id);
        out.slow = (verdicts_faults(c, n->id) & CONDITION(SLOW_NETWORK)) != 0;
        out.settled = out.up && !node_is_unstable(c, a) &&
                      now >= a->up_since_ms + balance_interval_ms(c, REPLICAS_STABLE_MS);
    }
    return out;
}

void placement_view_nodes(const struct controller *c, const struct cluster_map *map,
                          struct planner_cluster *p)
{
    p->n_nodes = map->n_nodes;
    p->shards = NULL;
    p->n_shards = 0;
    for (unsigned i = 0; i < map->n_nodes; i++) {
        struct planner_node *n = &p->nodes[i];
        *n = describe_node(c, &map->nodes[i]);
        n->zone = (uint8_t)find_zone(map, i);
        for (unsigned k = 0; k < i && n->up; k++) {
            if (p->nodes[k].up && !controller_nodes_linked(c, n->id, p->nodes[k].id)) {
                n->unreachable |= planner_bit(k);
                p->nodes[k].unreachable |= planner_bit(i);
            }
        }
    }
    planner_prepare(p);
}

/* ---- shards ---- */

const struct map_replica *placement_watched_replica(const struct map_shard *s)
{
    for (unsigned i = 0; i < s->n_replicas; i++) {
        if (s->replicas[i].joining) {
            return &s->replicas[i];
        }
    }
    return NULL;
}

static bool has_lost_log(const struct actual_group *a, uint64_t raft_id)
{
    for (unsigned i = 0; i < LOST_MAX; i++) {
        if (a->lost[i] == raft_id) {
            return true;
        }
    }
    return false;
}

/* A node copies only some replicas at a time, so one that waits is not stuck while others grow. An
 * older node reports no progress at all. */
static bool is_stuck(const struct controller *c, const struct actual_group *a, uint32_t node)
{
    const struct actual_node *target = actual_node(c, node);
    return target != NULL && target->reports_space &&
           controller_now(c) >
               max_u64(a->copy.progress_ms, target->copy_progress_ms) + NO_PROGRESS_MS;
}

static void describe_progress(const struct controller *c, const struct actual_group *a,
                              const struct map_replica *r, struct planner_replica *replica,
                              struct planner_shard *out)
{
    uint64_t raft_id = raft_id_make(r->node, r->generation);
    for (unsigned i = 0; i < a->n_peers; i++) {
        if (a->peers[i].raft_id == raft_id) {
            replica->finishing = r->joining && a->peers[i].voter;
            replica->behind = replica->role == PLANNER_VOTING && a->peers[i].behind;
        }
    }
    if (r->joining && a->copy.raft_id == raft_id) {
        replica->stuck = is_stuck(c, a, r->node);
        out->copying = replica->node;
        out->copied = a->copy.bytes;
    }
}

static void describe_replicas(const struct controller *c, const struct planner_cluster *p,
                              const struct map_shard *s, const struct actual_group *a,
                              struct planner_shard *out)
{
    for (unsigned i = 0; i < s->n_replicas; i++) {
        const struct map_replica *r = &s->replicas[i];
        unsigned node = planner_find_node(p, r->node);
        if (node == PLANNER_NONE) {
            continue;
        }
        struct planner_replica *replica = &out->replicas[out->n_replicas++];
        *replica = (struct planner_replica){
            .node = (uint8_t)node,
            .role = r->leaving   ? PLANNER_LEAVING
                    : r->joining ? PLANNER_JOINING
                                 : PLANNER_VOTING,
            .replaces = r->replaces_node != 0 ? (uint8_t)planner_find_node(p, r->replaces_node)
                                              : PLANNER_NONE,
            .empty = a != NULL && has_lost_log(a, raft_id_make(r->node, r->generation))};
        if (a != NULL) {
            describe_progress(c, a, r, replica, out);
        }
        out->leader_stays |= r->joining || r->leaving;
    }
}

static uint32_t to_kib(uint64_t bytes)
{
    return (uint32_t)min_u64(bytes >> 10, UINT32_MAX);
}

void placement_view_shard(const struct controller *c, const struct planner_cluster *p,
                          const struct map_shard *s, struct planner_shard *out)
{
    const struct map_stream *stream = s->stream;
    const struct actual_group *a = actual_group(c, s->group);
    *out = (struct planner_shard){.group = s->group,
                                  .wanted = (uint8_t)stream->replicas,
                                  .leader = (uint8_t)planner_find_node(p, s->preferred_leader),
                                  .sender = PLANNER_NONE,
                                  .copying = PLANNER_NONE,
                                  .size_known = stream->status == STREAM_CREATING || s->coming,
                                  .closed = s->closed,
                                  .pinned = s->leader_pinned,
                                  .replicas_stay = stream->status != STREAM_ACTIVE ||
                                                   stream->n_reshards > 0 || stream->target != 0};
    describe_replicas(c, p, s, a, out);
    if (a == NULL) {
        return;
    }
    uint64_t now = controller_now(c);
    out->bytes = a->bytes;
    out->excess = (a->bytes << a->copy.overruns) - a->bytes;
    out->size_known |= a->size_known;
    out->led = group_led(c, a);
    out->sender = (uint8_t)planner_find_node(p, a->leader);
    out->pinned |= a->leader_pinned;
    out->avoid = now < a->copy.avoid_until_ms ? a->copy.avoid : 0;
    out->leader_stays |= a->balanced_ms != 0 && now < a->balanced_ms + LEADER_PAUSE_MS;
    if (c->map->level >= FEATURE_LEVEL_SCALING) { /* below it, some nodes report no load */
        out->load = to_kib(a->load);
        out->long_load = s->closed ? 0 : to_kib(a->long_load);
    }
}

static struct planner_shard *find_in_view(const struct planner_cluster *p,
                                          const struct cluster_map *map, const struct map_stream *s)
{
    uint32_t stream = (uint32_t)(cluster_map_position(map, s));
    return &p->shards[LOWER_BOUND(i, p->n_shards, p->shards[i].stream < stream)];
}

static void attach_shards(struct planner_cluster *p, const struct cluster_map *map,
                          const struct map_stream *stream)
{
    const struct map_stream *source = anchors_find_stream(map, stream);
    if (source == NULL) {
        return;
    }
    struct planner_shard *shards = find_in_view(p, map, stream);
    struct planner_shard *anchors = find_in_view(p, map, source);
    for (unsigned i = 0; i < stream->n_shards; i++) {
        const struct map_shard *anchor = anchors_find_shard(source, &stream->shards[i]);
        if (anchor != NULL) {
            shards[i].anchor = &anchors[anchor - source->shards];
            shards[i].leader = PLANNER_NONE; /* anchors_reconcile_leaders() chooses it */
        }
    }
}

struct planner_cluster *placement_view_build(const struct controller *c,
                                             const struct cluster_map *map)
{
    struct planner_cluster *p = xmalloc(sizeof *p);
    placement_view_nodes(c, map, p);
    p->shards = xmalloc((map->n_shards + 1) * sizeof *p->shards);
    for (unsigned i = 0; i < map->n_streams; i++) {
        const struct map_stream *stream = cluster_map_at(map, i);
        for (unsigned k = 0; k < stream->n_shards && stream->status != STREAM_DELETING; k++) {
            struct planner_shard *s = &p->shards[p->n_shards++];
            placement_view_shard(c, p, &stream->shards[k], s);
            s->stream = i;
        }
    }
    for (unsigned i = 0; i < map->n_streams; i++) {
        attach_shards(p, map, cluster_map_at(map, i));
    }
    planner_prepare(p);
    return p;
}

void placement_view_free(struct planner_cluster *p)
{
    if (p != NULL) {
        free(p->shards);
        free(p);
    }
}

/* ---- the view of a pass ---- */

struct move_state *placement_get_state(struct controller *c)
{
    if (c->rec.moves == NULL) {
        c->rec.moves = xcalloc(1, sizeof *c->rec.moves);
    }
    return c->rec.moves;
}

void placement_begin_pass(struct controller *c, const struct cluster_map *map)
{
    placement_get_state(c)->in_pass = true;
    for (unsigned i = 0; i < map->n_nodes; i++) {
        struct actual_node *a = actual_node(c, map->nodes[i].id);
        if (a != NULL && is_fit(c, a)) {
            a->unfit_since_ms = 0;
        } else if (a != NULL && a->unfit_since_ms == 0) {
            a->unfit_since_ms = controller_now(c);
        }
    }
}

struct planner_cluster *placement_view_of_pass(struct controller *c)
{
    sluice_assert(c->rec.moves != NULL && c->rec.moves->in_pass);
    if (c->rec.view == NULL) {
        c->rec.view = xmalloc(sizeof *c->rec.view);
        totals_describe(c, c->map, c->rec.view);
    }
    return c->rec.view;
}

void placement_end_pass(struct controller *c)
{
    placement_view_free(c->rec.view);
    c->rec.view = NULL;
    c->rec.moves->in_pass = false;
}

/* ---- new shards ---- */

static bool place_entry(struct planner_cluster *p, uint32_t replicas, uint64_t first_group,
                        struct controller_entry *e)
{
    e->replicas = (uint32_t)min_u64(replicas, planner_count_members(p));
    if (e->replicas == 0) {
        return false;
    }
    e->placement = xcalloc((size_t)e->shards * e->replicas, sizeof *e->placement);
    return planner_place(p, e->shards, e->replicas, first_group, e->placement);
}

/* Requests that arrive together see the same map, and would all choose the same nodes. Each
 * therefore also counts the choices of those before it. */
static bool place_for_request(struct controller *c, uint32_t replicas, struct controller_entry *e)
{
    struct cluster_map *map = controller_fresh_map(c);
    struct pending_shards *pending = &placement_get_state(c)->pending;
    if (pending->next_group != map->next_group) {
        *pending = (struct pending_shards){.next_group = map->next_group};
    }
    struct planner_cluster totals, *p = &totals;
    totals_describe(c, map, p);
    for (unsigned i = 0; i < p->n_nodes; i++) {
        p->totals[i].replicas += pending->replicas[i];
        p->totals[i].leaders += pending->leaders[i];
    }
    bool placed = place_entry(p, replicas, map->next_group + pending->n, e);
    for (size_t i = 0; placed && i < (size_t)e->shards * e->replicas; i++) {
        unsigned node = planner_find_node(p, e->placement[i]);
        sluice_assert(node != PLANNER_NONE);
        pending->replicas[node]++;
        pending->leaders[node] += i % e->replicas == 0;
    }
    pending->n += e->shards;
    return placed;
}

bool controller_place_shards(struct controller *c, uint32_t replicas, struct controller_entry *e)
{
    return placement_get_state(c)->in_pass
               ? place_entry(placement_view_of_pass(c), replicas, c->map->next_group, e)
               : place_for_request(c, replicas, e);
}
