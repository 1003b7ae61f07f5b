/* Carries out the plan for repair, drains and zone spread: starts its moves, cancels those that
 * cannot finish, and watches the progress of copies. reconciler_shard.c takes a move's steps. */
#include <stdlib.h>

#include "proto/crc32c.h"
#include "server/control/placement/placement_impl.h"
#include "server/control/reconciler_orders.h"
#include "server/control/streams/stream_events.h"

enum {
    LARGE_COPY_PERCENT = 5,
    OVERRUNS_MAX = 3,     /* the journal's headers cannot make a copy eight times as large */
    QUIET_PLAN_MS = 1000, /* at least, between plans while nothing moves */
    AVOID_MS = 300000     /* a shard is not copied again to a node where that failed */
};

/* ---- progress ---- */

static void watch_copy(struct controller *c, struct actual_group *a, const struct map_replica *r)
{
    uint64_t raft_id = raft_id_make(r->node, r->generation);
    if (a->copy.raft_id != raft_id) {
        a->copy.raft_id = raft_id;
        a->copy.bytes = a->copy.match_index = 0;
        a->copy.progress_ms = controller_now(c);
    }
}

static void record_progress(struct controller *c, struct actual_group *a)
{
    struct actual_node *target = actual_node(c, raft_id_node(a->copy.raft_id));
    a->copy.progress_ms = controller_now(c);
    if (target != NULL) {
        target->copy_progress_ms = a->copy.progress_ms;
    }
}

void placement_record_size(struct controller *c, struct actual_group *a,
                           const Sluice__ReplicaReport *r)
{
    const struct actual_node *sender = actual_node(c, raft_id_node(r->raft_id));
    if (sender == NULL || !sender->reports_space) {
        a->size_known = a->size_known && r->raft_id != a->leader_raft_id;
        return;
    }
    if (r->raft_id == a->leader_raft_id) {
        orders_observe_report(c, a);
        a->bytes = r->local_bytes;
        a->released_bytes = r->released_bytes;
        a->size_known = true;
    }
    const struct map_replica *joining =
        placement_watched_replica(cluster_map_shard_by_group(c->map, a->group));
    if (joining != NULL && raft_id_make(joining->node, joining->generation) == r->raft_id) {
        watch_copy(c, a, joining);
        if (r->local_bytes != a->copy.bytes) {
            a->copy.bytes = r->local_bytes;
            record_progress(c, a);
        }
    }
}

/* The time in which a copy cannot proceed anyway does not count against it. */
static void observe_copy(struct controller *c, const struct map_shard *s, struct actual_group *a,
                         const struct planner_move *move)
{
    watch_copy(c, a, placement_watched_replica(s));
    a->copy.reason = (uint8_t)(move->reason + 1);
    if (!group_led(c, a) || !node_up(c, raft_id_node(a->copy.raft_id))) {
        a->copy.progress_ms = controller_now(c);
    }
    for (unsigned i = 0; i < a->n_peers; i++) {
        const struct group_peer *peer = &a->peers[i];
        if (peer->raft_id == a->copy.raft_id && peer->match_index > a->copy.match_index) {
            a->copy.match_index = peer->match_index;
            record_progress(c, a);
        }
    }
}

/* ---- starting and cancelling ---- */

void moves_start(struct controller *c, const struct planner_cluster *p,
                 const struct planner_move *move)
{
    const struct map_shard *s = cluster_map_shard_by_group(c->map, p->shards[move->shard].group);
    if (s == NULL) {
        return;
    }
    uint32_t from = placement_node_id(p, move->from);
    const struct map_replica *source = cluster_map_replica(s, from);
    struct controller_entry e = {.kind = CONTROLLER_REPLICA,
                                 .op = REPLICA_OP_MOVE,
                                 .group = s->group,
                                 .replica_node = from,
                                 .replica_generation = source != NULL ? source->generation : 0,
                                 .to_node = p->nodes[move->to].id};
    if (!reconciler_propose(c, &e)) {
        return;
    }
    c->rec.moves->stats.started++;
    struct actual_group *a = actual_group(c, s->group);
    if (a != NULL) {
        a->copy.reason = (uint8_t)(move->reason + 1);
        a->copy.capacity = p->totals[move->to].capacity;
    }
    if (from == 0) {
        log_info(c->o.log, "adding a replica", "stream=%s shard=%u to=%u", s->stream->name,
                 s->shard, e.to_node);
        return;
    }
    const struct stream_event event = {.kind = STREAM_EVENT_REPLICA,
                                       .ms = controller_time(c),
                                       .shard = s->shard,
                                       .from = from,
                                       .to = e.to_node,
                                       .reason = move->reason};
    stream_event_record(&c->rec.events, c->o.log, s->stream, &event);
}

/* Returns true if a copy has taken more of its target than its shard's size accounts for. The
 * capacity shrinks instead if another program has filled the disk. */
static bool has_overrun(const struct planner_cluster *p, const struct actual_group *a, unsigned to)
{
    const struct planner_total *total = &p->totals[to];
    uint64_t margin = total->capacity / 100 * LARGE_COPY_PERCENT;
    uint64_t copied = total->bytes - min_u64(total->bytes, total->incoming);
    return total->capacity + margin >= a->copy.capacity && p->nodes[to].stored > copied + margin;
}

/* DROP keeps the replica until the group has removed it, so it is safe even if an order is making
 * it a voter. Below its feature level, REPLACE deletes the replica at once, and must wait until the
 * reports show the outcome of every order. */
static void cancel_move(struct controller *c, const struct planner_cluster *p,
                        const struct map_shard *s, struct actual_group *a,
                        const struct planner_move *move)
{
    uint64_t now = controller_now(c);
    const struct map_replica *target = cluster_map_replica(s, p->nodes[move->to].id);
    struct controller_entry e = {.kind = CONTROLLER_REPLICA,
                                 .op = REPLICA_OP_DROP,
                                 .group = s->group,
                                 .replica_node = target->node,
                                 .replica_generation = target->generation};
    if (!moves_get_options(c).cancel) {
        if (a->ordered || a->changing || now < a->order_after_ms) {
            return;
        }
        e.op = REPLICA_OP_REPLACE;
        e.to_node = p->nodes[move->instead].id;
    }
    if (!reconciler_propose(c, &e)) {
        return;
    }
    c->rec.moves->stats.cancelled++;
    c->rec.moves->stats.started += e.op == REPLICA_OP_REPLACE;
    /* A copy that has itself filled the target was underestimated, and would fill it again. */
    bool too_large = move->cause == PLANNER_TARGET_FULL &&
                     a->copy.bytes > p->totals[move->to].capacity / 100 * LARGE_COPY_PERCENT;
    if (too_large && a->copy.overruns < OVERRUNS_MAX && has_overrun(p, a, move->to)) {
        a->copy.overruns++;
    }
    if (move->cause == PLANNER_NO_PROGRESS || too_large) {
        a->copy.avoid = p->shards[move->shard].avoid | planner_bit(move->to);
        a->copy.avoid_until_ms = now + AVOID_MS;
    }
    log_info(c->o.log, "cancelling the copy of a replica",
             "stream=%s shard=%u from=%u to=%u reason=\"%s\"", s->stream->name, s->shard,
             placement_node_id(p, move->from), e.replica_node, planner_cause_text(move->cause));
}

static void carry_out(struct controller *c, const struct planner_cluster *p,
                      const struct planner_move *move)
{
    if (move->status == PLANNER_START) {
        moves_start(c, p, move);
        return;
    }
    if (move->status == PLANNER_QUEUED || move->to == PLANNER_NONE) {
        return;
    }
    const struct map_shard *s = cluster_map_shard_by_group(c->map, p->shards[move->shard].group);
    const struct map_replica *target =
        s != NULL ? cluster_map_replica(s, p->nodes[move->to].id) : NULL;
    struct actual_group *a = target != NULL ? actual_group(c, s->group) : NULL;
    if (a == NULL || !target->joining) {
        return;
    }
    observe_copy(c, s, a, move);
    if (move->status == PLANNER_CANCEL) {
        cancel_move(c, p, s, a, move);
    }
}

struct planner_options moves_get_options(const struct controller *c)
{
    return (struct planner_options){.cancel = c->map->level >= FEATURE_LEVEL_REPLICA_COUNT,
                                    .spread = c->settings->rebalance || c->rec.balance_asked};
}

static void plan_and_move(struct controller *c)
{
    struct move_state *state = c->rec.moves;
    struct planner_cluster *p = placement_view_build(c, c->map);
    totals_reset(c, c->map, p);
    state->totals->moves_due = false;
    state->totals->counts_due = true;
    struct planner_plan plan;
    planner_repair(p, moves_get_options(c), &plan);
    moves_summarize(c, p, &plan);
    for (size_t i = 0; i < plan.n_moves; i++) {
        carry_out(c, p, &plan.moves[i]);
    }
    balance_run(c, p, &plan);
    planner_plan_free(&plan);
    uint64_t now = controller_now(c);
    unsigned pace = state->stats.blocked > 0 ? BLOCKED_SHARDS_PER_MS : QUIET_SHARDS_PER_MS;
    state->earliest_ms = now + p->n_shards / VIEW_SHARDS_PER_MS;
    state->latest_ms = now + max_u64(QUIET_PLAN_MS, p->n_shards / pace);
    placement_view_free(p);
}

/* Returns a checksum of what the plans for all shards depend on. */
static uint32_t sum_conditions(const struct controller *c)
{
    struct planner_cluster p;
    placement_view_nodes(c, c->map, &p);
    const uint64_t settings[] = {c->map->level, c->settings->rebalance, c->settings->replicas};
    uint32_t sum = crc32c(0, settings, sizeof settings);
    for (unsigned i = 0; i < p.n_nodes; i++) {
        const struct planner_node *n = &p.nodes[i];
        const struct map_node *listed = &c->map->nodes[i];
        const uint8_t states[] = {(uint8_t)listed->state,
                                  node_takes_replicas(c, listed),
                                  n->zone,
                                  n->up,
                                  n->lost,
                                  n->fit,
                                  n->failing,
                                  n->full,
                                  n->leads,
                                  n->slow,
                                  n->settled};
        sum = crc32c(sum, states, sizeof states);
    }
    return sum;
}

void reconcile_moves(struct controller *c)
{
    struct move_state *state = c->rec.moves;
    uint64_t now = controller_now(c);
    const struct placement_totals *totals = totals_follow(c, c->map);
    uint32_t conditions = sum_conditions(c);
    bool changed = totals == NULL || totals->moves_due || conditions != state->conditions ||
                   state->stats.running > 0;
    if (changed) {
        balance_expect_change(c);
    }
    bool due = changed || now >= min_u64(state->latest_ms, c->rec.balance_ms);
    if (due && now >= state->earliest_ms) {
        plan_and_move(c);
        state->conditions = conditions;
    }
    for (unsigned i = 0; i < state->n_notes; i++) {
        reconciler_note(c, "%s", state->notes[i]);
    }
}

void placement_forget_plan(struct controller *c)
{
    struct move_state *state = c->rec.moves;
    if (state != NULL) {
        moves_clear_summary(state);
        totals_free(state->totals);
        state->totals = NULL;
        state->earliest_ms = state->latest_ms = state->loads_ms = 0;
    }
}

void placement_close(struct controller *c)
{
    if (c->rec.moves != NULL) {
        free(c->rec.moves->history);
        totals_free(c->rec.moves->totals);
    }
    free(c->rec.moves);
    c->rec.moves = NULL;
}

void controller_placement_stats(const struct controller *c, struct placement_stats *out)
{
    *out = c->rec.moves != NULL ? c->rec.moves->stats : (struct placement_stats){0};
}
