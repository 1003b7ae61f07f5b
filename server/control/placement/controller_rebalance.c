/* Serves REBALANCE, which starts rebalancing or previews it. The reply has the planner's moves with
 * their reasons, and what holds them back. */
#include <stdlib.h>

#include "proto/unpack.h"
#include "server/control/placement/placement_impl.h"
#include "server/state/map/map_compaction.h"

enum {
    REPLY_MOVES_MAX = 50, /* in each list of a reply */
    /* limit on moves times shards: planning each move scans all shards and blocks the lane */
    SHARD_VISITS_MAX = 200000
};

struct move_list {
    Sluice__RebalanceMove moves[REPLY_MOVES_MAX], *pointers[REPLY_MOVES_MAX];
    size_t n;
};

struct rebalance_reply {
    Sluice__RebalanceReply message;
    struct move_list planned, running, blocked;
};

bool rebalance_looks(const void *message, size_t len)
{
    Sluice__Rebalance *m = sluice__rebalance__unpack(unpack_memory(), len, message);
    bool dry_run = m != NULL && m->dry_run;
    sluice__rebalance__free_unpacked(m, NULL);
    return dry_run;
}

/* Returns false if the list is full. */
static bool list_move(struct move_list *list, const struct cluster_map *map,
                      const struct planner_cluster *p, const struct planner_move *move)
{
    if (list->n == REPLY_MOVES_MAX) {
        return false;
    }
    const struct planner_shard *shard = &p->shards[move->shard];
    const struct map_shard *s = cluster_map_shard_by_group(map, shard->group);
    Sluice__RebalanceMove *m = &list->moves[list->n];
    sluice__rebalance_move__init(m);
    m->reason = (Sluice__RebalanceMove__Reason)move->reason;
    m->stream = (char *)(uintptr_t)s->stream->name;
    m->copy_of = (char *)(uintptr_t)map_copy_source_name(map, s->stream);
    m->shard = s->shard;
    m->from = placement_node_id(p, move->from);
    m->to = placement_node_id(p, move->to);
    m->bytes = shard->size_known && move->reason >= PLANNER_ZONES ? shard->bytes : 0;
    m->blocked_by = (char *)(uintptr_t)planner_cause_text(move->cause);
    list->pointers[list->n++] = m;
    return true;
}

static void list_plan(struct rebalance_reply *reply, const struct cluster_map *map,
                      const struct planner_cluster *p, const struct planner_plan *plan)
{
    for (size_t i = 0; i < plan->n_moves; i++) {
        const struct planner_move *move = &plan->moves[i];
        if (move->status == PLANNER_BLOCKED) {
            reply->message.blocked_count++;
            list_move(&reply->blocked, map, p, move);
        } else if (move->status == PLANNER_RUNNING) {
            list_move(&reply->running, map, p, move);
        } else if (move->status != PLANNER_CANCEL) {
            list_move(&reply->planned, map, p, move);
            reply->message.more = true; /* balance is planned only after these */
        }
    }
}

/* Lists the moves that would balance the cluster, whatever delays them now, and applies them to the
 * planner. */
static void preview_balance(struct rebalance_reply *reply, const struct cluster_map *map,
                            struct planner_cluster *p, const struct balance_state *state)
{
    const struct balance_state undelayed = {
        .down = state->down, .drains = state->drains, .repairs = state->repairs};
    unsigned rounds = SHARD_VISITS_MAX / (p->n_shards + 1) + 1;
    struct planner_move move;
    while (!reply->message.more &&
           (balance_next_leader(p, &undelayed, &move) == BALANCE_HOLD(FREE) ||
            balance_next_replica(p, &undelayed, &move) == BALANCE_HOLD(FREE))) {
        reply->message.more = !list_move(&reply->planned, map, p, &move) || --rounds == 0;
        planner_apply(p, &move);
    }
}

/* Returns the view as a request leaves it. *pinned receives the number of leaders it releases. */
static struct planner_cluster *build_requested_view(const struct controller *c,
                                                    const struct cluster_map *map, uint32_t *pinned)
{
    struct planner_cluster *p = placement_view_build(c, map);
    for (unsigned i = 0; i < p->n_shards; i++) {
        struct planner_shard *s = &p->shards[i];
        *pinned += s->pinned;
        s->pinned = false;
        s->long_load = s->closed ? 0 : s->load;
    }
    planner_prepare(p);
    return p;
}

static void send_plan(struct call *call)
{
    struct controller *c = call->c;
    const struct cluster_map *map = controller_fresh_map(c);
    struct rebalance_reply *reply = xcalloc(1, sizeof *reply);
    Sluice__RebalanceReply *m = &reply->message;
    sluice__rebalance_reply__init(m);
    struct planner_cluster *p = build_requested_view(c, map, &m->pinned);
    struct planner_plan plan;
    planner_repair(p, moves_get_options(c), &plan);
    const struct balance_state state = balance_get_state(c, p, &plan);
    struct planner_move next;
    m->leaders = balance_next_leader(p, &state, &next);
    m->replicas = balance_next_replica(p, &state, &next);
    m->node = state.down != 0 ? state.down : state.drains;
    m->moving = state.moving;
    m->leaders_wait_ms = state.leaders_wait_ms;
    m->replicas_wait_ms = state.replicas_wait_ms;
    list_plan(reply, map, p, &plan);
    preview_balance(reply, map, p, &state);
    m->moves = reply->planned.pointers;
    m->n_moves = reply->planned.n;
    m->running = reply->running.pointers;
    m->n_running = reply->running.n;
    m->blocked = reply->blocked.pointers;
    m->n_blocked = reply->blocked.n;
    call_answer(call, FRAME_REBALANCE_REPLY, m);
    planner_plan_free(&plan);
    placement_view_free(p);
    free(reply);
}

static bool has_pinned_leaders(const struct cluster_map *map)
{
    for (unsigned i = 0; i < map->n_streams; i++) {
        for (unsigned k = 0; k < cluster_map_at(map, i)->n_shards; k++) {
            if (cluster_map_at(map, i)->shards[k].leader_pinned) {
                return true;
            }
        }
    }
    return false;
}

static void on_leaders_released(struct call *call, const struct controller_result *r)
{
    if (r->code != SLUICE_E_OK) {
        call_error(call, r->code, NULL);
    } else if (!controller_ready(call->c)) {
        call_retry(call, SLUICE_E_NOT_LEADER);
    } else {
        balance_ask(call->c);
        send_plan(call);
    }
}

void call_rebalance(struct call *call)
{
    struct controller *c = call->c;
    if (!controller_ready(c)) {
        call_error(call, SLUICE_E_NO_CONTROLLER, NULL);
        return;
    }
    if (!call->read && has_pinned_leaders(controller_fresh_map(c))) {
        struct controller_entry e = {.kind = CONTROLLER_REPLICA, .op = REPLICA_OP_UNPIN};
        call_propose(call, &e, on_leaders_released);
        return;
    }
    if (!call->read) {
        balance_ask(c);
    }
    send_plan(call);
}
