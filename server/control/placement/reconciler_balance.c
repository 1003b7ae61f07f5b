/* Moves leaderships and replicas to less loaded nodes, in rounds, as the planner chooses them.
 *
 * - Leaderships go by a shard's mean load of about a minute, so a burst moves nothing. Replicas go
 *   by the mean of a quarter of an hour, because moving one takes a copy.
 * - Nothing moves while a node is down and may still return, or soon after a node has come up.
 * - Replicas wait for repairs and drains that make progress, but not for blocked ones.
 * - An explicit request (controller_rebalance.c) moves replicas even if the setting rebalance is
 *   false, goes by the recent load, and does not wait for recently started nodes. */
#include "server/control/placement/placement_impl.h"
#include "server/control/streams/stream_events.h"

enum {
    ROUND_MS = 2000,
    BUSY_ROUNDS = 4, /* in that time, while replicas or leaders move */
    /* a leader must have observed a shard for this long before its load counts */
    LOAD_OBSERVED_MIN_MS = 10000,
    /* approximate numbers of rounds over which the load is averaged */
    LOAD_ROUNDS = 32,
    LONG_LOAD_ROUNDS = 450,
    /* an explicit rebalance request expires when nothing has moved for this long */
    REQUEST_IDLE_MS = 3600000
};

/* ---- observing the cluster ---- */

/* A large cluster is sampled less often. One sample still counts for a quarter at most, so that a
 * burst moves nothing. */
static uint64_t update_mean(uint64_t mean, uint64_t sample, uint64_t rounds, uint64_t window)
{
    uint64_t weight = min_u64(rounds, window / 4);
    return (mean * (window - weight) + sample * weight) / window;
}

/* Updates the moving averages of a shard's write load. After a leader change the old values are
 * kept until the new leader has observed the shard for long enough. */
static void update_mean_load(struct controller *c, struct actual_group *a, uint64_t rounds)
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
        a->load = a->long_load = load;
        a->load_known = true;
    }
    a->load = update_mean(a->load, load, rounds, LOAD_ROUNDS);
    a->long_load = update_mean(a->long_load, load, rounds, LONG_LOAD_ROUNDS);
}

static void update_mean_loads(struct controller *c)
{
    uint64_t round_ms = balance_interval_ms(c, ROUND_MS);
    uint64_t rounds = (controller_now(c) - c->rec.moves->loads_ms) / round_ms;
    c->rec.moves->loads_ms += rounds * round_ms;
    for (size_t i = 0; rounds > 0 && i < c->actual.cap; i++) {
        if (c->actual.slots[i].id != 0) {
            update_mean_load(c, c->actual.slots[i].value, rounds);
        }
    }
}

static void examine_nodes(const struct controller *c, const struct planner_cluster *p,
                          struct balance_state *state)
{
    uint64_t up_ms = UINT64_MAX;
    for (unsigned i = 0; i < p->n_nodes; i++) {
        const struct planner_node *n = &p->nodes[i];
        if (n->fit) {
            up_ms = min_u64(up_ms, controller_now(c) - actual_node(c, n->id)->up_since_ms);
        } else if (n->member && !n->up && !n->lost && p->totals[i].replicas > 0) {
            state->down = n->id;
        }
    }
    if (!c->rec.balance_asked) {
        uint64_t leaders_ms = balance_interval_ms(c, LEADERS_STABLE_MS);
        uint64_t replicas_ms = balance_interval_ms(c, REPLICAS_STABLE_MS);
        state->leaders_wait_ms = leaders_ms - min_u64(leaders_ms, up_ms);
        state->replicas_wait_ms = replicas_ms - min_u64(replicas_ms, up_ms);
    }
}

/* Returns true if a healthy shard only has to remove the replica that has moved. */
static bool is_finishing_move(const struct planner_cluster *p, const struct planner_shard *s)
{
    unsigned voting = 0, leaving = 0;
    for (unsigned i = 0; i < s->n_replicas; i++) {
        voting += s->replicas[i].role == PLANNER_VOTING && p->nodes[s->replicas[i].node].up;
        leaving += s->replicas[i].role == PLANNER_LEAVING;
    }
    return s->led && leaving > 0 && voting >= s->wanted;
}

struct balance_state balance_get_state(const struct controller *c, const struct planner_cluster *p,
                                       const struct planner_plan *plan)
{
    struct balance_state state = {.off = !c->settings->rebalance && !c->rec.balance_asked,
                                  .budget = plan->budget};
    examine_nodes(c, p, &state);
    for (size_t i = 0; i < plan->n_moves; i++) {
        const struct planner_move *move = &plan->moves[i];
        if (move->status == PLANNER_BLOCKED) {
            continue;
        }
        bool in_flight = move->status == PLANNER_RUNNING || move->status == PLANNER_CANCEL;
        state.moving += in_flight;
        state.drains = move->reason == PLANNER_DRAIN ? p->nodes[move->from].id : state.drains;
        state.repairs |= move->reason == PLANNER_REPAIR || move->reason == PLANNER_MISSING;
        state.spreads |=
            (move->reason == PLANNER_ZONES || move->reason == PLANNER_FOLLOW) && !in_flight;
    }
    for (unsigned i = 0; i < p->n_shards; i++) {
        state.moving += is_finishing_move(p, &p->shards[i]);
    }
    return state;
}

/* ---- whether to move now ---- */

Sluice__RebalanceReply__Hold balance_next_leader(const struct planner_cluster *p,
                                                 const struct balance_state *state,
                                                 struct planner_move *out)
{
    if (state->down != 0) {
        return BALANCE_HOLD(DEAD);
    }
    if (!planner_balance_leader(p, out)) {
        return BALANCE_HOLD(EVEN);
    }
    return state->leaders_wait_ms > 0 ? BALANCE_HOLD(SETTLES) : BALANCE_HOLD(FREE);
}

Sluice__RebalanceReply__Hold balance_next_replica(const struct planner_cluster *p,
                                                  const struct balance_state *state,
                                                  struct planner_move *out)
{
    if (state->down != 0) {
        return BALANCE_HOLD(DEAD);
    }
    if (state->drains != 0 || state->repairs) {
        return state->drains != 0 ? BALANCE_HOLD(DRAINS) : BALANCE_HOLD(UNWELL);
    }
    if (!state->spreads && !planner_balance_replica(p, out)) {
        return BALANCE_HOLD(EVEN);
    }
    if (state->off ||
        (state->spreads ? state->moving > 0 : !planner_budget_admits(&state->budget, p, out))) {
        return state->off ? BALANCE_HOLD(OFF) : BALANCE_HOLD(BUSY);
    }
    return state->replicas_wait_ms > 0 ? BALANCE_HOLD(SETTLES) : BALANCE_HOLD(FREE);
}

/* ---- making moves ---- */

static void move_leader(struct controller *c, const struct planner_cluster *p,
                        const struct planner_move *move)
{
    const struct map_shard *s = cluster_map_shard_by_group(c->map, p->shards[move->shard].group);
    if (s == NULL) {
        return;
    }
    struct controller_entry e = {
        .kind = CONTROLLER_PREFERRED, .group = s->group, .replica_node = p->nodes[move->to].id};
    if (!reconciler_propose(c, &e)) {
        return;
    }
    const struct stream_event event = {.kind = STREAM_EVENT_LEADERSHIP,
                                       .ms = controller_time(c),
                                       .shard = s->shard,
                                       .from = p->nodes[move->from].id,
                                       .to = e.replica_node,
                                       .reason = move->reason};
    stream_event_record(&c->rec.events, c->o.log, s->stream, &event);
    struct actual_group *a = actual_group(c, s->group);
    if (move->reason == PLANNER_LEADER_LOAD && a != NULL) {
        a->balanced_ms = controller_now(c);
    }
}

/* Appends the moves that may start now. Returns true if none is needed. */
static bool plan_balance(struct planner_cluster *p, const struct balance_state *state,
                         struct planner_plan *plan)
{
    if (state->down != 0) {
        return false;
    }
    const size_t before = plan->n_moves;
    if (state->leaders_wait_ms == 0) {
        planner_balance_leaders(p, plan);
    }
    bool held = state->off || state->drains != 0 || state->repairs || state->spreads;
    if (!held && state->replicas_wait_ms == 0) {
        planner_balance_replicas(p, plan);
    }
    return !held && state->replicas_wait_ms == 0 && plan->n_moves == before && state->moving == 0;
}

void balance_run(struct controller *c, struct planner_cluster *p, struct planner_plan *plan)
{
    uint64_t now = controller_now(c), round_ms = balance_interval_ms(c, ROUND_MS);
    /* A preferred leader from a stale view would undo a pin that is not applied yet. */
    if (now < c->rec.balance_ms || c->rec.proposals > 0 ||
        controller_proposing(c, CONTROLLER_REPLICA) ||
        controller_proposing(c, CONTROLLER_PREFERRED)) {
        return;
    }
    const struct balance_state state = balance_get_state(c, p, plan);
    const size_t first = plan->n_moves;
    bool even = plan_balance(p, &state, plan);
    for (size_t i = first; i < plan->n_moves; i++) {
        const struct planner_move *move = &plan->moves[i];
        if (move->reason == PLANNER_LEADER_LOAD || move->reason == PLANNER_LEADER_COUNT) {
            move_leader(c, p, move);
        } else {
            moves_start(c, p, move);
        }
    }
    if (plan->n_moves > first || state.moving > 0) {
        c->rec.balance_asked_ms = now;
        round_ms /= BUSY_ROUNDS;
    } else if (state.leaders_wait_ms == 0) {
        round_ms = max_u64(round_ms, p->n_shards / QUIET_SHARDS_PER_MS);
    }
    c->rec.balance_ms = now + round_ms;
    c->rec.balance_asked =
        c->rec.balance_asked && !even && now < c->rec.balance_asked_ms + REQUEST_IDLE_MS;
    update_mean_loads(c);
}

void balance_expect_change(struct controller *c)
{
    c->rec.balance_ms =
        min_u64(c->rec.balance_ms, controller_now(c) + balance_interval_ms(c, ROUND_MS));
}

void balance_ask(struct controller *c)
{
    for (size_t i = 0; i < c->actual.cap; i++) {
        if (c->actual.slots[i].id != 0) {
            struct actual_group *a = c->actual.slots[i].value;
            a->long_load = a->load;
            a->leader_pinned = false;
        }
    }
    c->rec.balance_asked = true;
    c->rec.balance_asked_ms = controller_now(c);
    c->rec.balance_ms = 0;
    c->rec.stirred = true;
}
