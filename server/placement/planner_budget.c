/* The moves of a plan, and the limits on how many of them run at a time (README.md, "Budgets"). */
#include <stdlib.h>

#include "proto/base.h"
#include "server/placement/planner_impl.h"

/* A small shard's size is reported in steps of 64 KiB, and omits its log and its snapshot. */
enum { UNREPORTED_BYTES = 128 << 10 };

uint32_t planner_copy_cost_mib(uint64_t bytes)
{
    return (uint32_t)min_u64(PLANNER_COPY_MIN_MIB + (bytes >> 20), PLANNER_COPY_MAX_MIB);
}

static uint64_t worst_case_bytes(const struct planner_shard *s, unsigned to)
{
    return planner_bytes_to_copy(s, to) + max_u64(s->bytes / 2, s->excess) + UNREPORTED_BYTES;
}

static uint32_t budget_limit_mib(const struct planner_cluster *p, const struct planner_move *move)
{
    if (move->from != PLANNER_NONE && p->nodes[move->from].lost) {
        return PLANNER_REPAIR_BUDGET_MIB;
    }
    bool needed = move->reason == PLANNER_DRAIN || move->reason == PLANNER_MISSING;
    return needed ? PLANNER_DRAIN_BUDGET_MIB : PLANNER_BALANCE_BUDGET_MIB;
}

/* Returns true if the copy would need space that the target has yet to reclaim. A node reclaims
 * only if enough is dead and its disk is filling, so a copy to an emptier disk must not wait. */
static bool awaits_reclaiming(const struct planner_budget *budget, const struct planner_cluster *p,
                              const struct planner_move *move)
{
    enum { RECLAIMS_FROM_PERCENT = 70, RECLAIMABLE_MIN_PERCENT = 5 };
    const struct planner_node *target = &p->nodes[move->to];
    uint64_t capacity = p->totals[move->to].capacity, percent = capacity / 100;
    uint64_t occupied = capacity - min_u64(capacity, target->available) + target->reclaimable +
                        budget->worst_case[move->to];
    return target->reclaimable > percent * RECLAIMABLE_MIN_PERCENT &&
           occupied >= percent * RECLAIMS_FROM_PERCENT &&
           occupied + p->shards[move->shard].bytes > percent * PLANNER_FILL_CANCEL;
}

bool planner_budget_admits(const struct planner_budget *budget, const struct planner_cluster *p,
                           const struct planner_move *move)
{
    const struct planner_shard *s = &p->shards[move->shard];
    const struct planner_node *target = &p->nodes[move->to];
    uint32_t limit = budget_limit_mib(p, move);
    if (budget->receiving_mib[move->to] >= limit ||
        (s->sender != PLANNER_NONE && budget->sending_mib[s->sender] >= limit)) {
        return false;
    }
    if (awaits_reclaiming(budget, p, move)) {
        return false;
    }
    /* Where a wrong size could fill the target, copies go one at a time, so that its free space
     * shows each before the next one starts. */
    if (!s->size_known && (budget->guessing & planner_bit(move->to)) != 0) {
        return false;
    }
    uint64_t others = budget->worst_case[move->to];
    return others == 0 || !target->disk_known ||
           others + worst_case_bytes(s, move->to) <= target->available;
}

static void charge_copy(struct planner_budget *budget, const struct planner_shard *s, unsigned to)
{
    uint32_t cost = planner_copy_cost_mib(planner_bytes_to_copy(s, to));
    budget->receiving_mib[to] += cost;
    if (s->sender != PLANNER_NONE) {
        budget->sending_mib[s->sender] += cost;
    }
    budget->worst_case[to] += worst_case_bytes(s, to);
    budget->guessing |= s->size_known ? 0 : planner_bit(to);
}

void planner_append_move(struct planner_plan *plan, const struct planner_cluster *p,
                         const struct planner_move *move)
{
    if (plan->n_moves == plan->capacity) {
        plan->capacity = plan->capacity > 0 ? 2 * plan->capacity : 16;
        plan->moves = xrealloc(plan->moves, plan->capacity * sizeof *plan->moves);
    }
    plan->moves[plan->n_moves++] = *move;
    bool copies = move->reason != PLANNER_LEADER_LOAD && move->reason != PLANNER_LEADER_COUNT;
    if (copies && (move->status == PLANNER_START || move->status == PLANNER_RUNNING)) {
        charge_copy(&plan->budget, &p->shards[move->shard], move->to);
    }
}

void planner_plan_free(struct planner_plan *plan)
{
    free(plan->moves);
    *plan = (struct planner_plan){0};
}
