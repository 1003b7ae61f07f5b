/* Finds the moves of leaders and replicas that balance the cluster. A search finds the best move.
 * A sweep then takes every move that is nearly as good, each weighed after those before it.
 *
 * A leader's move by load reduces the sum of the squared loads. A move by count does not increase
 * that sum, and reduces the sum of the squared counts. A replica's move reduces the imbalance of
 * planner_cost.c, and never crowds a zone. No sequence of moves can therefore cycle. */
#include "proto/base.h"
#include "server/placement/planner_impl.h"
#include "server/placement/planner_lanes.h"

/* Searches and sweeps in one plan. The next plan continues where they end. */
enum { SWEEPS_MAX = 8, SWEPT_SHARDS_MAX = 100000 };

static unsigned count_sweeps(const struct planner_cluster *p)
{
    return (unsigned)min_u64(SWEPT_SHARDS_MAX / (p->n_shards + 1) + 1, SWEEPS_MAX);
}

/* ---- leaders ---- */

/* A move by load must gain this percentage of the mean load, and at least so many KiB/s. */
enum { LEADER_GAIN_PERCENT = 20, LEADER_GAIN_KIB = 64 };

static uint64_t minimum_leader_gain(const struct planner_cluster *p)
{
    uint64_t load = 0;
    unsigned n = 0;
    for (unsigned i = 0; i < p->n_nodes; i++) {
        load += p->nodes[i].leads ? p->totals[i].leader_load : 0;
        n += p->nodes[i].leads;
    }
    return max_u64(n > 0 ? load / n * LEADER_GAIN_PERCENT / 100 : 0, LEADER_GAIN_KIB);
}

/* Returns the benefit of moving the shard's leadership to `to`, or 0 if it is not worthwhile. */
static uint64_t weigh_leader_move(const struct planner_cluster *p, const struct planner_shard *s,
                                  unsigned to, enum planner_reason reason, uint64_t minimum_gain)
{
    const struct planner_total *source = &p->totals[s->leader], *target = &p->totals[to];
    uint64_t load = planner_round_load(s->load);
    uint64_t gap = source->leader_load - min_u64(source->leader_load, target->leader_load);
    if (reason == PLANNER_LEADER_LOAD) {
        return !s->closed && gap >= load + minimum_gain ? load * (gap - load) : 0;
    }
    bool fewer = source->leaders >= target->leaders + 2;
    return fewer && gap >= load ? source->leaders - target->leaders : 0;
}

struct leader_search {
    enum planner_reason reason;
    uint64_t minimum_gain;
    struct lane_counts lanes; /* of the current stream */
};

/* Returns the benefit of the best move of one shard's leader, or 0 if there is none. It must be
 * called for all shards in order. */
static uint64_t weigh_leader(const struct planner_cluster *p, struct leader_search *x,
                             uint32_t shard, struct planner_move *out)
{
    const struct planner_shard *s = &p->shards[shard];
    lane_counts_follow_leaders(&x->lanes, p, shard);
    if (s->leader == PLANNER_NONE || s->leader_stays || s->pinned || !p->nodes[s->leader].leads) {
        return 0;
    }
    uint64_t best = 0;
    for (unsigned k = 0; k < s->n_replicas; k++) {
        unsigned to = s->replicas[k].node;
        bool eligible = s->replicas[k].role == PLANNER_VOTING && p->nodes[to].leads;
        uint64_t benefit = eligible ? weigh_leader_move(p, s, to, x->reason, x->minimum_gain) : 0;
        const struct planner_move move = {.shard = shard,
                                          .from = s->leader,
                                          .to = (uint8_t)to,
                                          .instead = PLANNER_NONE,
                                          .reason = x->reason};
        benefit <<= benefit > 0 ? 2 - lane_counts_skew(&x->lanes, p, &move) : 0;
        if (benefit > best) {
            best = benefit;
            *out = move;
        }
    }
    return best;
}

static uint64_t find_leader_move(const struct planner_cluster *p, enum planner_reason reason,
                                 struct planner_move *out)
{
    struct leader_search x = {.reason = reason, .minimum_gain = minimum_leader_gain(p)};
    uint64_t best = 0;
    for (uint32_t i = 0; i < p->n_shards; i++) {
        struct planner_move move;
        uint64_t benefit = weigh_leader(p, &x, i, &move);
        if (benefit > best) {
            best = benefit;
            *out = move;
        }
    }
    return best;
}

static uint64_t search_leaders(const struct planner_cluster *p, struct planner_move *out)
{
    uint64_t benefit = find_leader_move(p, PLANNER_LEADER_LOAD, out);
    return benefit > 0 ? benefit : find_leader_move(p, PLANNER_LEADER_COUNT, out);
}

bool planner_balance_leader(const struct planner_cluster *p, struct planner_move *out)
{
    return search_leaders(p, out) > 0;
}

/* Returns false if one of the nodes has used up its budget. */
static bool start_leader_move(struct planner_cluster *p, struct planner_plan *plan,
                              const struct planner_move *move, unsigned moved[NODES_MAX])
{
    if (max_u64(moved[move->from], moved[move->to]) >= PLANNER_LEADER_BUDGET) {
        return false;
    }
    moved[move->from]++;
    moved[move->to]++;
    planner_apply(p, move);
    p->shards[move->shard].leader_stays = p->shards[move->shard].replicas_stay = true;
    planner_append_move(plan, p, move);
    return true;
}

void planner_balance_leaders(struct planner_cluster *p, struct planner_plan *plan)
{
    unsigned moved[NODES_MAX] = {0};
    struct leader_search x = {.minimum_gain = minimum_leader_gain(p)};
    for (unsigned sweeps = count_sweeps(p); sweeps > 0; sweeps--) {
        struct planner_move best, move;
        uint64_t top = search_leaders(p, &best);
        if (top == 0 || !start_leader_move(p, plan, &best, moved)) {
            return;
        }
        x.reason = best.reason;
        for (uint32_t i = 0; i < p->n_shards; i++) {
            if (weigh_leader(p, &x, i, &move) >= top - top / 10 &&
                start_leader_move(p, plan, &move, moved)) {
                lane_counts_move(&x.lanes, p, &move);
            }
        }
    }
}

/* ---- replicas ---- */

/* Moves whose gains are within this factor count as equal. The one that spreads its stream better
 * over the lanes wins, then over the nodes, and then the one that leaves the leader in place. */
static const double SIMILAR = 0.9;

struct replica_search {
    const struct planner_cluster *p;
    struct planner_sets sets;
    struct planner_scale scale;
    struct planner_level levels[NODES_MAX];
    /* Targets at least as good as any of the cluster, and of each zone. A replica that is not worth
     * moving there needs no search. */
    struct planner_level ideal, ideal_of_zone[NODES_MAX];
    /* The targets of competitive moves so far, and one as good as any other. After an expansion, it
     * spares each replica the comparison with all old nodes. */
    uint64_t favorites;
    struct planner_level ideal_of_others;
    struct lane_counts stream;  /* the replicas of the current stream */
    struct lane_counts leaders; /* and its leaders, which follow their replicas */
    double top_gain;            /* 0 until a move is found */
    double gain;                /* of `move` */
    unsigned skew;              /* see lane_counts_skew() */
    int preference;
    struct planner_move move;
};

static struct planner_level find_ideal_target(const struct replica_search *x, uint64_t nodes)
{
    struct planner_level ideal = {0};
    bool first = true;
    FOR_EACH_NODE(node, nodes) {
        const struct planner_level *l = &x->levels[node];
        ideal.fill = first || l->fill < ideal.fill ? l->fill : ideal.fill;
        ideal.load = first || l->load < ideal.load ? l->load : ideal.load;
        ideal.count = first || l->count < ideal.count ? l->count : ideal.count;
        if (first || l->fill_per_byte < ideal.fill_per_byte) {
            ideal.fill_per_byte = l->fill_per_byte;
        }
        first = false;
    }
    return ideal;
}

static void find_ideal_targets(struct replica_search *x)
{
    x->ideal = find_ideal_target(x, x->sets.takers);
    x->ideal_of_others = find_ideal_target(x, x->sets.takers & ~x->favorites);
    for (unsigned zone = 0; zone < NODES_MAX; zone++) {
        x->ideal_of_zone[zone] = find_ideal_target(x, x->sets.takers & x->p->zones[zone]);
    }
}

static bool is_competitive(const struct replica_search *x, double gain)
{
    return gain > 0 && gain >= x->top_gain * SIMILAR;
}

static void keep_if_better(struct replica_search *x, struct planner_move move, double gain)
{
    const struct planner_shard *s = &x->p->shards[move.shard];
    unsigned skew = lane_counts_skew(&x->stream, x->p, &move);
    skew += s->leader == move.from ? lane_counts_skew(&x->leaders, x->p, &move) : 0;
    int preference = 2 * (x->stream.of_node[move.from] - x->stream.of_node[move.to]);
    preference += s->leader != move.from;
    if (gain > x->top_gain / SIMILAR) {
        x->favorites = 0;
    }
    if ((x->favorites & planner_bit(move.to)) == 0) {
        x->favorites |= planner_bit(move.to);
        x->ideal_of_others = find_ideal_target(x, x->sets.takers & ~x->favorites);
    }
    x->top_gain = gain > x->top_gain ? gain : x->top_gain;
    bool is_better = skew != x->skew               ? skew < x->skew
                     : preference != x->preference ? preference > x->preference
                                                   : gain > x->gain;
    if (!is_competitive(x, x->gain) || is_better) {
        x->move = move;
        x->skew = skew;
        x->gain = gain;
        x->preference = preference;
    }
}

static void consider_source(struct replica_search *x, uint32_t shard, uint64_t holders,
                            unsigned from)
{
    const struct planner_cluster *p = x->p;
    const struct planner_shard *s = &p->shards[shard];
    uint64_t others = holders & ~planner_bit(from);
    uint64_t targets = x->sets.takers & ~holders & ~s->avoid &
                       ~planner_crowded_nodes(p, others, planner_count_in_zone(p, others, from));
    if (targets == 0) {
        return;
    }
    unsigned zone = p->nodes[from].zone;
    const struct planner_level *ideal =
        (targets & ~p->zones[zone]) == 0 ? &x->ideal_of_zone[zone] : &x->ideal;
    struct planner_cost gain = planner_gain_to_remove(&x->scale, &x->levels[from], s);
    double budget = planner_sum(gain) - planner_price_of_move(&x->scale, s);
    if (!is_competitive(x, budget - planner_sum(planner_cost_to_add(&x->scale, ideal, s)))) {
        return;
    }
    double elsewhere = planner_sum(planner_cost_to_add(&x->scale, &x->ideal_of_others, s));
    FOR_EACH_NODE(to, is_competitive(x, budget - elsewhere) ? targets : targets & x->favorites) {
        struct planner_cost cost = planner_cost_to_add(&x->scale, &x->levels[to], s);
        double net = budget - planner_sum(cost);
        if (is_competitive(x, net) && (p->nodes[to].unreachable & others) == 0 &&
            planner_admits(p, (unsigned)to,
                           p->totals[to].attached + planner_unit_bytes(s) + s->excess,
                           PLANNER_FILL_LIMIT)) {
            const struct planner_move move = {.shard = shard,
                                              .from = (uint8_t)from,
                                              .to = (uint8_t)to,
                                              .instead = PLANNER_NONE,
                                              .reason = planner_main_reason(gain, cost)};
            keep_if_better(x, move, net);
        }
    }
}

/* It must be called for all shards in order. */
static void consider_shard(struct replica_search *x, uint32_t shard)
{
    const struct planner_shard *s = &x->p->shards[shard];
    const struct planner_layout layout = planner_get_layout(s);
    lane_counts_follow_replicas(&x->stream, x->p, shard);
    lane_counts_follow_leaders(&x->leaders, x->p, shard);
    if (s->anchor != NULL || !planner_is_movable(s, &layout, &x->sets)) {
        return;
    }
    FOR_EACH_NODE(from, layout.holders & ~(s->pinned ? planner_set_of(s->leader) : 0)) {
        consider_source(x, shard, layout.holders, (unsigned)from);
    }
}

/* Returns false if no move is worthwhile. Otherwise x->move is the best one. */
static bool search_replicas(const struct planner_cluster *p, struct replica_search *x)
{
    *x = (struct replica_search){
        .p = p, .sets = planner_classify_nodes(p), .scale = planner_get_scale(p)};
    for (unsigned i = 0; i < p->n_nodes; i++) {
        x->levels[i] = planner_get_level(p, &x->scale, i);
        x->sets.takers &= p->nodes[i].slow ? ~planner_bit(i) : UINT64_MAX;
    }
    find_ideal_targets(x);
    for (uint32_t i = 0; i < p->n_shards; i++) {
        consider_shard(x, i);
    }
    return x->top_gain > 0;
}

bool planner_balance_replica(const struct planner_cluster *p, struct planner_move *out)
{
    struct replica_search x;
    bool found = search_replicas(p, &x);
    *out = x.move;
    return found;
}

/* Starts x->move if the budget admits it. */
static void start_copy(struct planner_cluster *p, struct planner_plan *plan,
                       struct replica_search *x)
{
    const struct planner_move *move = &x->move;
    struct planner_shard *s = &p->shards[move->shard];
    if (s->n_replicas == REPLICAS_MAX || !planner_budget_admits(&plan->budget, p, move)) {
        return;
    }
    planner_append_move(plan, p, move);
    s->replicas[s->n_replicas++] =
        (struct planner_replica){.node = move->to, .role = PLANNER_JOINING, .replaces = move->from};
    s->leader_stays = true;
    planner_uncount_replica(p, s, move->from);
    planner_count_replica(p, s, move->to);
    p->totals[move->to].incoming += s->bytes;
    p->totals[move->to].attached += s->attached;
    lane_counts_move(&x->stream, p, move);
    if (s->leader == move->from) {
        lane_counts_move(&x->leaders, p, move);
    }
    x->levels[move->from] = planner_get_level(p, &x->scale, move->from);
    x->levels[move->to] = planner_get_level(p, &x->scale, move->to);
    if (plan->budget.receiving_mib[move->to] >= PLANNER_BALANCE_BUDGET_MIB) {
        x->sets.takers &= ~planner_bit(move->to);
        find_ideal_targets(x);
    }
}

/* The search ignores the budgets. Otherwise the moves that a busy node delays would be replaced by
 * worse ones, which become needless once it has its share. */
void planner_balance_replicas(struct planner_cluster *p, struct planner_plan *plan)
{
    struct replica_search x;
    for (unsigned sweeps = count_sweeps(p); sweeps > 0 && search_replicas(p, &x); sweeps--) {
        const size_t before = plan->n_moves;
        const double top_gain = x.top_gain;
        const int preference = x.preference - (x.preference > 0 ? x.preference / 4 : 0);
        const unsigned target = x.move.to, skew = x.skew;
        start_copy(p, plan, &x);
        for (uint32_t i = 0; i < p->n_shards && (x.favorites & x.sets.takers) != 0; i++) {
            x.top_gain = top_gain;
            x.gain = 0;
            consider_shard(&x, i);
            if (x.gain > 0 && x.skew <= skew && x.preference >= preference) {
                start_copy(p, plan, &x);
            }
        }
        if (plan->n_moves == before || (x.sets.takers & planner_bit(target)) == 0) {
            return;
        }
    }
}
