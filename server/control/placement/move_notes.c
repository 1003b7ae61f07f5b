/* Summarizes a plan for `sluice cluster status` and the metrics. */
#include <stdio.h>
#include <string.h>

#include "proto/util/err.h"
#include "server/control/placement/placement_impl.h"
#include "server/state/map/map_compaction.h"

enum { EXAMPLES_MAX = 3, EXAMPLE_LEN_MAX = 70 };

/* The blocked moves that have one cause. */
struct blocked_moves {
    unsigned n;
    uint64_t bytes;
    bool only_spread; /* none of them is needed for repair or a drain */
    uint32_t examples[EXAMPLES_MAX];
};

const char *moves_get_remedy(enum planner_cause cause)
{
    switch (cause) {
    case PLANNER_NO_NODE:
        return "add a node, or start one";
    case PLANNER_NO_SPACE:
    case PLANNER_TARGET_FULL:
        return "add a node, or free space";
    case PLANNER_ZONE_LOST:
        return "start the zone's nodes, or drain them if they are lost for good";
    case PLANNER_NO_LEADER:
        return "start the nodes that hold its replicas, or run 'sluice cluster recover' if they "
               "are permanently lost";
    case PLANNER_TARGET_DRAINS:
        return "add a node, or undrain the target";
    default:
        return "check those nodes and their logs";
    }
}

static void add_note(struct move_state *state, const char *note)
{
    sluice_assert(state->n_notes < MOVE_NOTES_MAX);
    snprintf(state->notes[state->n_notes++], NOTE_LEN, "%.*s", NOTE_LEN - 1, note);
}

static void note_blocked(struct controller *c, const struct planner_cluster *p,
                         enum planner_cause cause, const struct blocked_moves *blocked)
{
    char note[ERR_MAX];
    err_set(note, "%u replica%s (%llu MiB) cannot %s, because %s: %s. Waiting:", blocked->n,
            blocked->n == 1 ? "" : "s", (unsigned long long)(blocked->bytes + (1 << 20) - 1) >> 20,
            blocked->only_spread ? "move to a better zone" : "be rebuilt or moved",
            planner_cause_text(cause), moves_get_remedy(cause));
    unsigned listed = 0;
    for (; listed < blocked->n && listed < EXAMPLES_MAX &&
           (listed == 0 || strlen(note) + EXAMPLE_LEN_MAX < NOTE_LEN);
         listed++) {
        const struct map_shard *s =
            cluster_map_shard_by_group(c->map, p->shards[blocked->examples[listed]].group);
        if (s != NULL) {
            const char *source = map_copy_source_name(c->map, s->stream);
            err_append(
                note,
                source[0] != '\0' ? "%s compacted copy of %.22s shard %u" : "%s %.40s shard %u",
                listed > 0 ? "," : "", source[0] != '\0' ? source : s->stream->name, s->shard);
        }
    }
    err_append(note, "%s", blocked->n > listed ? " and more" : "");
    add_note(c->rec.moves, note);
}

static void record_drain_obstacle(struct move_state *state, const struct planner_cluster *p,
                                  const struct planner_move *move)
{
    uint32_t node = p->nodes[move->from].id;
    for (unsigned i = 0; i < state->n_drains; i++) {
        if (state->drains[i].node == node) {
            return;
        }
    }
    state->drains[state->n_drains++] = (struct drain_obstacle){
        .node = node, .group = p->shards[move->shard].group, .cause = move->cause};
}

static void count_blocked(struct move_state *state, const struct planner_cluster *p,
                          const struct planner_move *move, struct blocked_moves *blocked)
{
    uint64_t bytes = p->shards[move->shard].bytes;
    state->stats.blocked++;
    state->stats.blocked_bytes += bytes;
    if (move->reason == PLANNER_DRAIN) {
        record_drain_obstacle(state, p, move);
    }
    /* The notes of the shard and of the draining node explain these. */
    if (move->cause == PLANNER_NO_LEADER ||
        (move->cause == PLANNER_NO_NODE && move->reason == PLANNER_DRAIN)) {
        return;
    }
    blocked->only_spread =
        (blocked->n == 0 || blocked->only_spread) && move->reason == PLANNER_ZONES;
    if (blocked->n < EXAMPLES_MAX) {
        blocked->examples[blocked->n] = move->shard;
    }
    blocked->n++;
    blocked->bytes += bytes;
}

static void note_queued(struct controller *c, unsigned repairs, unsigned spreads, unsigned follows)
{
    char note[ERR_MAX];
    if (repairs > 0) {
        err_set(note, "%u more replica%s will be rebuilt, the most endangered first", repairs,
                repairs == 1 ? "" : "s");
        add_note(c->rec.moves, note);
    }
    unsigned n = spreads > 0 ? spreads : follows;
    if (n > 0) {
        err_set(note, "%u replica%s will move to %s%s", n, n == 1 ? "" : "s",
                spreads > 0 ? "a better zone" : "keep compacted partitions together",
                moves_get_options(c).spread
                    ? ""
                    : " when you run 'sluice cluster rebalance' (the rebalance setting is false)");
        add_note(c->rec.moves, note);
    }
}

void moves_clear_summary(struct move_state *state)
{
    state->stats = (struct placement_stats){.started = state->stats.started,
                                            .cancelled = state->stats.cancelled};
    memset(state->additions_mib, 0, sizeof state->additions_mib);
    state->n_drains = state->n_notes = 0;
}

void moves_summarize(struct controller *c, const struct planner_cluster *p,
                     const struct planner_plan *plan)
{
    struct move_state *state = c->rec.moves;
    struct blocked_moves blocked[PLANNER_CAUSES] = {0};
    unsigned repairs = 0, spreads = 0, follows = 0;
    moves_clear_summary(state);
    for (size_t i = 0; i < plan->n_moves; i++) {
        const struct planner_move *move = &plan->moves[i];
        if (move->status == PLANNER_BLOCKED) {
            count_blocked(state, p, move, &blocked[move->cause]);
        } else if (move->status == PLANNER_QUEUED) {
            state->stats.queued++;
            repairs += move->reason == PLANNER_REPAIR || move->reason == PLANNER_MISSING;
            spreads += move->reason == PLANNER_ZONES;
            follows += move->reason == PLANNER_FOLLOW;
        } else {
            state->stats.running++;
            if (move->reason == PLANNER_MISSING) {
                state->additions_mib[move->to] +=
                    planner_copy_cost_mib(p->shards[move->shard].bytes);
            }
        }
    }
    for (enum planner_cause cause = 0; cause < PLANNER_CAUSES; cause++) {
        if (blocked[cause].n > 0) {
            note_blocked(c, p, cause, &blocked[cause]);
        }
    }
    note_queued(c, repairs, spreads, follows);
}
