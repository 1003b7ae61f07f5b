/* The moves that the cluster needs: repair, draining and zone spread, and the review of the moves
 * in flight. All are planned together on a copy of the totals, so that the most endangered shards
 * get the free space first. */
#include <stdlib.h>

#include "proto/base.h"
#include "server/placement/planner_impl.h"

struct repair {
    struct planner_cluster p; /* a copy, which shares the shards */
    struct planner_sets sets;
    struct planner_scale scale;
    struct planner_options options;
    bool estimate; /* only nodes and space matter */
    struct planner_plan *plan;
    /* The last shard without an anchor that got a replacement, and the nodes planned for it. */
    const struct planner_shard *anchor;
    uint64_t anchor_nodes;
};

static void repair_init(struct repair *r, const struct planner_cluster *p,
                        struct planner_plan *plan)
{
    *r = (struct repair){
        .p = *p, .sets = planner_classify_nodes(p), .scale = planner_get_scale(p), .plan = plan};
}

/* ---- targets ---- */

/* Returns the part of `possible` in the zones that have the fewest of `others`. Zones with at most
 * `tolerated` of them always qualify. */
static uint64_t keep_least_crowded(const struct planner_cluster *p, uint64_t possible,
                                   uint64_t others, unsigned tolerated)
{
    for (unsigned limit = tolerated; limit <= REPLICAS_MAX; limit++) {
        uint64_t roomy = possible & ~planner_crowded_nodes(p, others, limit);
        if (roomy != 0) {
            return roomy;
        }
    }
    return 0;
}

/* Searches `possible` for a target. Returns PLANNER_NONE and sets *cause if there is none. */
static unsigned search_nodes(const struct repair *r, struct planner_search search,
                             uint64_t possible, enum planner_cause *cause)
{
    uint64_t trusted = possible & ~search.shard->avoid;
    search.scale = &r->scale;
    search.preferred =
        search.shard->anchor == r->anchor ? r->anchor_nodes : planner_anchor_nodes(search.shard);
    search.candidates = trusted & r->sets.takers;
    unsigned to = planner_find_target(&r->p, &search);
    *cause = PLANNER_NO_CAUSE;
    if (to != PLANNER_NONE) {
        return to;
    }
    *cause = possible == 0 ? PLANNER_NO_NODE : PLANNER_TARGET_UNFIT;
    FOR_EACH_NODE(node, trusted) {
        if (r->p.nodes[node].fit) {
            bool temporary = search.fill_limit == PLANNER_FILL_TEMPORARY;
            *cause = temporary ? PLANNER_ZONE_LOST : PLANNER_NO_SPACE;
            break;
        }
    }
    return PLANNER_NONE;
}

/* Finds the node that takes over the replica on `from`, or gets an additional one if that is
 * PLANNER_NONE. */
static unsigned find_replacement(const struct repair *r, const struct planner_shard *s,
                                 const struct planner_layout *layout, unsigned from,
                                 enum planner_cause *cause)
{
    const struct planner_cluster *p = &r->p;
    uint64_t possible = r->sets.members & ~r->sets.lost & ~layout->holders;
    struct planner_search search = {.shard = s,
                                    .others =
                                        layout->staying & ~r->sets.lost & ~planner_set_of(from),
                                    .fill_limit = PLANNER_FILL_LIMIT};
    if (from != PLANNER_NONE) {
        unsigned in_zone = planner_count_in_zone(p, search.others, from);
        if (!p->nodes[from].lost) {
            /* The replica still works, so it waits rather than weaken the spread. */
            possible = keep_least_crowded(p, possible, search.others, in_zone);
        } else if (!p->nodes[from].draining) {
            uint64_t crowded = planner_crowded_nodes(p, search.others, in_zone);
            bool zone_lost = (possible & r->sets.up & ~crowded) == 0;
            search.fill_limit = zone_lost ? PLANNER_FILL_TEMPORARY : PLANNER_FILL_LIMIT;
        }
    }
    return search_nodes(r, search, possible, cause);
}

static void reserve_target(struct planner_cluster *p, const struct planner_shard *s, unsigned to)
{
    planner_count_replica(p, s, to);
    p->totals[to].incoming += s->bytes;
}

unsigned planner_choose_addition(struct planner_cluster *p, const struct planner_shard *s,
                                 enum planner_cause *cause)
{
    struct repair r;
    repair_init(&r, p, NULL);
    const struct planner_layout layout = planner_get_layout(s);
    unsigned to = find_replacement(&r, s, &layout, PLANNER_NONE, cause);
    if (to != PLANNER_NONE) {
        reserve_target(p, s, to);
    }
    return to;
}

/* ---- moves in flight ---- */

/* Sets the reason of a move in flight, and returns false if the move would improve nothing. The map
 * does not record why a move began, so this follows from the current state alone. */
static bool explain_move(struct repair *r, const struct planner_shard *s,
                         const struct planner_layout *layout, struct planner_move *move)
{
    struct planner_cluster *p = &r->p;
    if (move->from == PLANNER_NONE) {
        move->reason = PLANNER_MISSING;
        return true;
    }
    const struct planner_node *source = &p->nodes[move->from];
    if (source->draining || !source->up || (layout->empty & planner_bit(move->from)) != 0) {
        move->reason = source->draining ? PLANNER_DRAIN : PLANNER_REPAIR;
        return true;
    }
    if (s->anchor != NULL) {
        uint64_t ends = planner_bit(move->from) | planner_bit(move->to);
        move->reason = PLANNER_FOLLOW;
        return (planner_anchor_nodes(s) & ends) == planner_bit(move->to);
    }
    uint64_t others = layout->staying & ~r->sets.lost & ~planner_bit(move->to);
    unsigned at_source = planner_count_in_zone(p, others, move->from);
    unsigned at_target = planner_count_in_zone(p, others, move->to);
    if (at_source != at_target) {
        move->reason = at_source > at_target ? PLANNER_ZONES : PLANNER_REPAIR;
        return at_source > at_target;
    }
    /* The totals include the move, so this weighs undoing it. */
    struct planner_level from = planner_get_level(p, &r->scale, move->from);
    struct planner_level to = planner_get_level(p, &r->scale, move->to);
    struct planner_cost gain = planner_cost_to_add(&r->scale, &from, s);
    struct planner_cost cost = planner_gain_to_remove(&r->scale, &to, s);
    /* The margin, unlike the price of a new move, only absorbs rounding. */
    double margin = planner_price_of_move(&r->scale, s) / 1000;
    bool helps = planner_sum(gain) > planner_sum(cost) + margin;
    move->reason = helps ? planner_main_reason(gain, cost) : PLANNER_REPAIR;
    return helps;
}

/* Returns why a copy cannot finish, if it cannot. */
static enum planner_cause find_obstacle(const struct planner_cluster *p,
                                        const struct planner_replica *joining)
{
    const struct planner_node *target = &p->nodes[joining->node];
    /* A node whose full disk has stalled it is not up, and only a cancellation relieves it. */
    if (target->full || (target->up && !planner_fits(p, joining->node, 0, PLANNER_FILL_CANCEL))) {
        return PLANNER_TARGET_FULL;
    }
    return target->draining  ? PLANNER_TARGET_DRAINS
           : target->failing ? PLANNER_TARGET_FAILING
           : joining->stuck  ? PLANNER_NO_PROGRESS
                             : PLANNER_NO_CAUSE;
}

/* Decides about a copy with an obstacle. A needed copy that harms nothing is kept while there is no
 * other target, since it may yet finish. */
static enum planner_status resolve_obstacle(struct repair *r, const struct planner_shard *s,
                                            const struct planner_layout *layout,
                                            struct planner_move *move)
{
    const struct planner_node *target = &r->p.nodes[move->to];
    struct planner_layout without = *layout;
    without.staying &= ~planner_bit(move->to);
    enum planner_cause cause;
    move->instead = (uint8_t)find_replacement(r, s, &without, move->from, &cause);
    if (move->instead != PLANNER_NONE) {
        return PLANNER_CANCEL;
    }
    bool needed =
        move->from == PLANNER_NONE || !r->p.nodes[move->from].up || r->p.nodes[move->from].draining;
    bool harms = move->cause == PLANNER_TARGET_FULL || (target->draining && !target->up);
    return r->options.cancel && (harms || !needed) ? PLANNER_CANCEL : PLANNER_BLOCKED;
}

static void release_target(struct repair *r, const struct planner_shard *s,
                           const struct planner_move *move)
{
    planner_uncount_replica(&r->p, s, move->to);
    r->p.totals[move->to].incoming -= planner_bytes_to_copy(s, move->to);
    if (!r->options.cancel) {
        reserve_target(&r->p, s, move->instead);
    } else if (move->from != PLANNER_NONE) {
        planner_count_replica(&r->p, s, move->from);
    }
}

static void review_move(struct repair *r, uint32_t shard, const struct planner_replica *joining)
{
    const struct planner_shard *s = &r->p.shards[shard];
    const struct planner_layout layout = planner_get_layout(s);
    struct planner_move move = {.shard = shard,
                                .from = joining->replaces,
                                .to = joining->node,
                                .instead = PLANNER_NONE,
                                .status = PLANNER_RUNNING};
    bool helps = explain_move(r, s, &layout, &move);
    if (!s->led) {
        move.status = PLANNER_BLOCKED;
        move.cause = PLANNER_NO_LEADER;
    } else if (joining->finishing) {
        move.status = PLANNER_RUNNING;
    } else if (!helps && r->options.cancel && r->p.nodes[move.from].settled) {
        move.status = PLANNER_CANCEL;
        move.cause = PLANNER_NOT_NEEDED;
    } else if ((move.cause = find_obstacle(&r->p, joining)) != PLANNER_NO_CAUSE) {
        move.status = resolve_obstacle(r, s, &layout, &move);
    } else if (!r->p.nodes[move.to].up) {
        move.status = PLANNER_BLOCKED; /* the target may only be restarting */
        move.cause = PLANNER_TARGET_FAILING;
    }
    if (move.status == PLANNER_CANCEL) {
        release_target(r, s, &move);
    }
    planner_append_move(r->plan, &r->p, &move);
}

/* Returns true if the shard has a move that runs or is being cancelled. The review ends at a
 * cancellation, because that changes the choices for the shard's other copies. */
static bool review_shard(struct repair *r, uint32_t shard)
{
    const struct planner_shard *s = &r->p.shards[shard];
    bool busy = false;
    for (unsigned i = 0; i < s->n_replicas; i++) {
        if (s->replicas[i].role == PLANNER_JOINING) {
            review_move(r, shard, &s->replicas[i]);
            enum planner_status status = r->plan->moves[r->plan->n_moves - 1].status;
            if (status == PLANNER_CANCEL) {
                return true;
            }
            busy = busy || status != PLANNER_BLOCKED;
        }
    }
    return busy;
}

/* ---- what shards need ---- */

enum need_kind { NEED_REPAIR, NEED_DRAIN, NEED_SPREAD, NEED_FOLLOW, NEED_NOTHING };

/* The fields up to `shard` give the order: lower is more urgent. Small shards come first, because
 * that makes the most shards safe in a given time and space. An anchor's attached shards come
 * directly after it, and so can take the same targets. */
struct need {
    enum need_kind kind;
    int tolerance; /* the further replicas that the shard can lose and keep its majority */
    unsigned live;
    uint64_t bytes;
    uint32_t unit; /* twice the anchor's index, plus 1 for an attached shard */
    uint32_t shard;
    bool busy; /* another of its moves must finish first */
};

static int compare_needs(const void *left, const void *right)
{
    const struct need *a = left, *b = right;
    return a->kind != b->kind             ? (int)a->kind - (int)b->kind
           : a->tolerance != b->tolerance ? a->tolerance - b->tolerance
           : a->live != b->live           ? (int)a->live - (int)b->live
           : a->bytes != b->bytes         ? (a->bytes < b->bytes ? -1 : 1)
           : a->unit != b->unit           ? (a->unit < b->unit ? -1 : 1)
                                          : (a->shard > b->shard) - (a->shard < b->shard);
}

/* Returns true if a replica of a healthy shard could move to a zone that has fewer of them. */
static bool can_spread(const struct repair *r, const struct planner_shard *s,
                       const struct planner_layout *layout)
{
    if (!planner_is_movable(s, layout, &r->sets)) {
        return false;
    }
    unsigned most = 0;
    FOR_EACH_NODE(node, layout->holders) {
        most = (unsigned)max_u64(most, planner_count_in_zone(&r->p, layout->holders, node));
    }
    return most > 1 && (r->sets.members & r->sets.up &
                        ~planner_crowded_nodes(&r->p, layout->holders, most - 2)) != 0;
}

/* Returns true if a healthy shard is apart from its anchor, which needs no move itself. */
static bool can_follow(const struct repair *r, const struct planner_shard *s,
                       const struct planner_layout *layout)
{
    const struct planner_layout goal = planner_get_layout(s->anchor);
    return goal.holders != layout->holders && s->wanted == s->anchor->wanted &&
           planner_is_movable(s, layout, &r->sets) &&
           planner_is_movable(s->anchor, &goal, &r->sets) && !can_spread(r, s->anchor, &goal);
}

static struct need assess_shard(const struct repair *r, uint32_t shard)
{
    const struct planner_shard *s = &r->p.shards[shard];
    const struct planner_layout layout = planner_get_layout(s);
    const struct planner_shard *anchor = s->anchor != NULL ? s->anchor : s;
    struct need need = {.kind = NEED_NOTHING,
                        .bytes = planner_unit_bytes(anchor),
                        .unit = 2 * (uint32_t)(anchor - r->p.shards) + (anchor != s),
                        .shard = shard};
    uint64_t kept = layout.staying & ~r->sets.lost;
    if (planner_set_size(kept) < s->wanted) {
        need.kind = NEED_REPAIR;
    } else if ((kept & r->sets.draining) != 0) {
        need.kind = NEED_DRAIN;
    } else if (!r->estimate && anchor == s && can_spread(r, s, &layout)) {
        need.kind = NEED_SPREAD;
    } else if (!r->estimate && anchor != s && can_follow(r, s, &layout)) {
        need.kind = NEED_FOLLOW;
    } else {
        return need;
    }
    uint64_t voters = layout.holders & ~layout.joining;
    need.live = planner_set_size(voters & r->sets.up & ~layout.empty);
    need.tolerance = (int)need.live - (int)(planner_set_size(voters) / 2 + 1);
    return need;
}

/* Sets the status of a move that has a target, and reserves its space. */
static void schedule_move(struct repair *r, struct need *need, struct planner_move *move)
{
    const struct planner_shard *s = &r->p.shards[move->shard];
    bool optional = move->reason == PLANNER_ZONES || move->reason == PLANNER_FOLLOW;
    bool allowed = !optional || (r->options.spread && r->p.nodes[move->to].settled);
    bool starts = allowed && !need->busy && s->n_replicas < REPLICAS_MAX &&
                  planner_budget_admits(&r->plan->budget, &r->p, move);
    move->status = starts ? PLANNER_START : PLANNER_QUEUED;
    need->busy = true;
    reserve_target(&r->p, s, move->to);
    if (move->from != PLANNER_NONE) {
        planner_uncount_replica(&r->p, s, move->from);
    }
}

static void plan_replacement(struct repair *r, struct need *need, struct planner_layout *layout,
                             unsigned from)
{
    const struct planner_shard *s = &r->p.shards[need->shard];
    struct planner_move move = {.shard = need->shard,
                                .from = (uint8_t)from,
                                .to = PLANNER_NONE,
                                .instead = PLANNER_NONE,
                                .reason = from == PLANNER_NONE        ? PLANNER_MISSING
                                          : r->p.nodes[from].draining ? PLANNER_DRAIN
                                                                      : PLANNER_REPAIR,
                                .status = PLANNER_BLOCKED,
                                .cause = PLANNER_NO_LEADER};
    if (s->led || r->estimate) {
        move.to = (uint8_t)find_replacement(r, s, layout, from, &move.cause);
    }
    if (move.to != PLANNER_NONE) {
        schedule_move(r, need, &move);
        layout->holders |= planner_bit(move.to);
        layout->staying = (layout->staying & ~planner_set_of(from)) | planner_bit(move.to);
    }
    planner_append_move(r->plan, &r->p, &move);
}

/* A shard with more replicas than it wants loses the bad ones without a replacement. */
static void plan_replacements(struct repair *r, struct need *need)
{
    const struct planner_shard *s = &r->p.shards[need->shard];
    struct planner_layout layout = planner_get_layout(s);
    uint64_t bad = r->sets.lost | r->sets.draining;
    uint64_t sources = layout.staying & bad & (r->estimate ? UINT64_MAX : ~layout.joining);
    int missing = (int)s->wanted - (int)planner_set_size(layout.staying);
    int lacking = (int)s->wanted - (int)planner_set_size(layout.staying & ~bad);
    FOR_EACH_NODE(node, sources & r->sets.lost) {
        if (lacking-- > 0) {
            plan_replacement(r, need, &layout, (unsigned)node);
        }
    }
    for (; missing > 0; missing--, lacking--) {
        plan_replacement(r, need, &layout, PLANNER_NONE);
    }
    FOR_EACH_NODE(node, sources & ~r->sets.lost) {
        if (lacking-- > 0) {
            plan_replacement(r, need, &layout, (unsigned)node);
        }
    }
    if (s->anchor == NULL) {
        r->anchor = s;
        r->anchor_nodes = layout.staying;
    }
}

static void plan_spread(struct repair *r, struct need *need)
{
    const struct planner_cluster *p = &r->p;
    const struct planner_shard *s = &p->shards[need->shard];
    uint64_t holders = planner_get_layout(s).holders;
    unsigned from = planner_find_source(p, &r->scale, s, holders, holders);
    /* Two full zones may each hold a replica that belongs in the other. One of them must first go
     * beyond the usual limit. */
    bool tight = !planner_fits(p, from, s->bytes, PLANNER_FILL_LIMIT);
    struct planner_search search = {.shard = s,
                                    .others = holders & ~planner_bit(from),
                                    .fill_limit = tight ? PLANNER_FILL_TIGHT : PLANNER_FILL_LIMIT};
    unsigned in_zone = planner_count_in_zone(p, search.others, from);
    uint64_t possible =
        r->sets.members & ~holders & ~planner_crowded_nodes(p, search.others, in_zone - 1);
    struct planner_move move = {.shard = need->shard,
                                .from = (uint8_t)from,
                                .instead = PLANNER_NONE,
                                .reason = PLANNER_ZONES,
                                .status = PLANNER_BLOCKED};
    move.to = (uint8_t)search_nodes(r, search, possible, &move.cause);
    if (move.to != PLANNER_NONE) {
        schedule_move(r, need, &move);
    }
    planner_append_move(r->plan, &r->p, &move);
}

static void plan_follow(struct repair *r, struct need *need)
{
    const struct planner_shard *s = &r->p.shards[need->shard];
    uint64_t holders = planner_get_layout(s).holders, goal = planner_anchor_nodes(s);
    const struct planner_search search = {
        .shard = s, .others = holders, .fill_limit = PLANNER_FILL_LIMIT};
    struct planner_move move = {.shard = need->shard,
                                .instead = PLANNER_NONE,
                                .reason = PLANNER_FOLLOW,
                                .status = PLANNER_BLOCKED};
    move.to = (uint8_t)search_nodes(r, search, goal & ~holders, &move.cause);
    move.from = (uint8_t)planner_find_source(&r->p, &r->scale, s, holders | planner_set_of(move.to),
                                             holders & ~goal);
    if (move.to != PLANNER_NONE) {
        schedule_move(r, need, &move);
    }
    planner_append_move(r->plan, &r->p, &move);
}

static void plan_moves(struct repair *r)
{
    struct need *needs = NULL;
    size_t n = 0;
    for (uint32_t i = 0; i < r->p.n_shards; i++) {
        bool busy = !r->estimate && review_shard(r, i);
        struct need need = assess_shard(r, i);
        if (need.kind != NEED_NOTHING) {
            needs = needs != NULL ? needs : xmalloc((r->p.n_shards - i) * sizeof *needs);
            need.busy = busy;
            needs[n++] = need;
        }
    }
    if (n > 0) {
        qsort(needs, n, sizeof *needs, compare_needs);
    }
    for (size_t i = 0; i < n; i++) {
        if (needs[i].kind == NEED_SPREAD) {
            plan_spread(r, &needs[i]);
        } else if (needs[i].kind == NEED_FOLLOW) {
            plan_follow(r, &needs[i]);
        } else {
            plan_replacements(r, &needs[i]);
        }
    }
    free(needs);
}

void planner_repair(const struct planner_cluster *p, struct planner_options options,
                    struct planner_plan *out)
{
    struct repair r;
    *out = (struct planner_plan){0};
    repair_init(&r, p, out);
    r.options = options;
    plan_moves(&r);
}

void planner_estimate_rebuild(const struct planner_cluster *p, uint64_t lost,
                              struct planner_rebuild *out)
{
    struct planner_cluster after = *p;
    for (unsigned i = 0; i < after.n_nodes; i++) {
        struct planner_node *n = &after.nodes[i];
        n->up = n->fit = n->up && (lost & planner_bit(i)) == 0;
        n->lost = n->lost || (lost & planner_bit(i)) != 0;
    }
    struct planner_plan plan = {0};
    struct repair r;
    repair_init(&r, &after, &plan);
    r.estimate = true;
    plan_moves(&r);
    *out = (struct planner_rebuild){0};
    for (size_t i = 0; i < plan.n_moves; i++) {
        const struct planner_move *move = &plan.moves[i];
        if ((planner_set_of(move->from) & lost) == 0) {
            continue;
        }
        uint64_t bytes = p->shards[move->shard].bytes;
        bool no_space = move->cause == PLANNER_NO_SPACE || move->cause == PLANNER_ZONE_LOST;
        out->replicas++;
        out->bytes += bytes;
        out->without_node += move->status == PLANNER_BLOCKED && !no_space;
        out->without_space += no_space;
        out->missing_bytes += no_space ? bytes : 0;
    }
    planner_plan_free(&plan);
}
