/* controller_rebalance.c: serves REBALANCE, which starts rebalancing or previews it.
 * state/balance_plan.c decides what moves and what blocks a move; reconciler_balance.c acts on the
 * same plan. */
#include <stdlib.h>

#include "proto/unpack.h"
#include "server/control/placement/placement_impl.h"

enum {
    REPLY_MOVES_MAX = 50, /* maximum number of moves in a reply */
    /* limit on moves times shards: planning each move scans all shards and blocks the lane */
    SHARD_VISITS_MAX = 400000
};

bool rebalance_looks(const void *message, size_t len)
{
    Sluice__Rebalance *m = sluice__rebalance__unpack(unpack_memory(), len, message);
    bool dry_run = m != NULL && m->dry_run;
    sluice__rebalance__free_unpacked(m, NULL);
    return dry_run;
}

static unsigned count_unhealthy_shards(const struct controller *c, const struct cluster_map *map)
{
    unsigned unhealthy = 0;
    for (unsigned i = 0; i < map->n_streams; i++) {
        const struct map_stream *s = &map->streams[i];
        for (unsigned k = 0; k < s->n_shards && s->status != STREAM_DELETING; k++) {
            struct shard_look look;
            controller_look(c, &s->shards[k], &look);
            unhealthy += look.leader == 0 || look.under_replicated;
        }
    }
    return unhealthy;
}

static void add_moves(struct balance_view *v, Sluice__RebalanceReply *reply,
                      Sluice__RebalanceMove *infos)
{
    unsigned max = (unsigned)min_u64(REPLY_MOVES_MAX, SHARD_VISITS_MAX / (v->in.n_shards + 1) + 1);
    struct balance_move moves[REPLY_MOVES_MAX];
    unsigned n = balance_preview(&v->in, &v->state, v->shards, moves, max);
    for (unsigned i = 0; i < n; i++) {
        const struct map_shard *s =
            cluster_map_shard_by_group(v->map, v->shards[moves[i].shard].group);
        sluice__rebalance_move__init(&infos[i]);
        infos[i].reason = (Sluice__RebalanceMove__Reason)moves[i].reason;
        infos[i].stream = (char *)(uintptr_t)s->stream->name;
        infos[i].shard = s->shard;
        infos[i].from = v->map->nodes[moves[i].from].id;
        infos[i].to = v->map->nodes[moves[i].to].id;
        reply->moves[reply->n_moves++] = &infos[i];
    }
    reply->more = n == max;
}

void call_rebalance(struct call *call)
{
    struct controller *c = call->c;
    if (!controller_ready(c)) {
        call_error(call, SLUICE_E_NO_CONTROLLER, NULL);
        return;
    }
    if (!call->read) {
        balance_ask(c);
    }
    const struct cluster_map *map = controller_fresh_map(c);
    struct balance_view v;
    balance_look(c, map, count_unhealthy_shards(c, map), &v);
    Sluice__RebalanceReply reply = SLUICE__REBALANCE_REPLY__INIT;
    Sluice__RebalanceMove infos[REPLY_MOVES_MAX];
    Sluice__RebalanceMove *list[REPLY_MOVES_MAX];
    struct balance_move next;
    reply.moves = list;
    reply.leaders = (Sluice__RebalanceReply__Hold)balance_next_leader(&v.in, &v.state, &next);
    reply.replicas = (Sluice__RebalanceReply__Hold)balance_next_replica(&v.in, &v.state, &next);
    reply.node = v.state.dead != 0 ? v.state.dead : v.state.drains;
    reply.moving = v.state.moving;
    reply.leaders_wait_ms = v.state.leaders_wait_ms;
    reply.replicas_wait_ms = v.state.replicas_wait_ms;
    add_moves(&v, &reply, infos);
    call_answer(call, FRAME_REBALANCE_REPLY, &reply);
    free(v.shards);
}
