/* server_recovery_fixture.h: loses nodes of the stream "s", and recovers its shard. */
#ifndef SERVER_RECOVERY_FIXTURE_H
#define SERVER_RECOVERY_FIXTURE_H

#include "tests/unit/server/cluster/server_replicas_fixture.h"

#include "server/state/map/map_partitions.h"

#define JUMP (1ull << 37)

static struct {
    unsigned survivor, lost[2];
    const Sluice__ClusterRecoverReply *reply;
} cast;

static inline unsigned replica_node(struct world *w, unsigned index)
{
    return mapped_shard(w)->replicas[index].node - 1;
}

static inline void choose_survivor(struct world *w, unsigned survivor)
{
    cast.survivor = survivor;
    for (unsigned i = 0, n = 0; i < 3; i++) {
        if (replica_node(w, i) != survivor) {
            cast.lost[n++] = replica_node(w, i);
        }
    }
}

/* The survivor follows, and the controller's leader is not among the lost nodes. */
static inline void open_with_follower(struct world *w)
{
    open_nodes(w, 5);
    create_stream(w, 0, "s", 3);
    while (cluster_map_replica(mapped_shard(w), controller_node(w) + 1) != NULL) {
        unsigned old = controller_node(w);
        node_down(w, old, SIM_CRASH_KILL);
        run_ms(w, 2000);
        node_up(w, old);
        run_ms(w, 2000);
    }
    produce_for(w, 1500);
    choose_survivor(w, replica_node(w, replica_node(w, 0) == await_leader(w, NO_NODE)));
}

/* The links take a moment to notice a machine without power. */
static inline void lose_node(struct world *w, unsigned node)
{
    node_down(w, node, SIM_CRASH_POWER);
    run_ms(w, 1000);
}

static inline void lose_both(struct world *w)
{
    node_down(w, cast.lost[0], SIM_CRASH_POWER);
    lose_node(w, cast.lost[1]);
}

static inline int recover(struct world *w, const unsigned *nodes, size_t n, bool confirm)
{
    uint32_t ids[NODES];
    Sluice__ClusterRecover m = SLUICE__CLUSTER_RECOVER__INIT;
    m.nodes = ids;
    m.confirm = confirm;
    for (; m.n_nodes < n; m.n_nodes++) {
        ids[m.n_nodes] = nodes[m.n_nodes] + 1;
    }
    for (unsigned attempt = 0;; attempt++) {
        const struct got *g = send_request(w, FRAME_CLUSTER_RECOVER, &m);
        if (g->kind != FRAME_ERROR) {
            cast.reply = sluice__cluster_recover_reply__unpack(NULL, g->len, g->message);
            return 0;
        }
        int code = decode(g).code;
        if (sluice_error_retry(code) == SLUICE_RETRY_NEVER && code != SLUICE_E_UNKNOWN_OUTCOME) {
            return code;
        }
        CHECK(attempt < 20);
    }
}

static inline const Sluice__RecoveredShard *recover_both(struct world *w)
{
    CHECK(recover(w, cast.lost, 2, true) == 0);
    CHECK(cast.reply->stopped_count == 0 && cast.reply->recovered_count == 1);
    CHECK(cast.reply->shards[0]->recovered_ms != 0);
    w->group = stream_named(w, "s")->shards[0].group;
    return cast.reply->shards[0];
}

#define RUN_UNTIL(w, condition) \
    for (uint64_t deadline = now_ms(w) + 60000; !(condition); run_ms(w, 50)) { \
        CHECK(now_ms(w) < deadline && #condition); \
    }

static inline enum node_state state_of(struct world *w, unsigned node)
{
    return cluster_map_node(w->nodes[newest_node(w)].node->map, node + 1)->state;
}

static inline bool child_is_open(struct world *w)
{
    uint64_t parent = w->group;
    w->group = stream_named(w, "s")->shards[1].group;
    bool is_open = leader(w) != NO_NODE && shard_on(w, leader(w))->state.opened;
    w->group = parent;
    return is_open;
}

/* The shard ends at `end` on three replicas, and its child continues the partition after a gap. */
static inline void check_recovered(struct world *w, uint64_t end)
{
    RUN_UNTIL(w, has_replicas(w, "s", 3) && child_is_open(w) &&
                     state_of(w, cast.lost[0]) == NODE_REMOVED &&
                     state_of(w, cast.lost[1]) == NODE_REMOVED)
    run_ms(w, 1000);
    const struct map_stream *s = stream_named(w, "s");
    CHECK(s->n_shards == 2 && s->n_open == 1 && s->n_partitions == 1);
    CHECK(s->shards[0].ended && s->shards[0].ended_offset == end);
    CHECK(s->shards[1].parents[0] == 0 && s->shards[1].has_base && s->shards[1].base == end + JUMP);
    CHECK(map_partition_reported_end(s, &s->partitions[0], 0) == end);
    for (unsigned i = 0; i < 3; i++) {
        const struct shard *replica = shard_on(w, replica_node(w, i));
        CHECK(shard_was_cut(replica) && replica->state.next == end);
        CHECK(replica->state.n_children == 1 && replica->state.children[0] == 1);
    }
    struct client *c = dial(w, await_leader(w, NO_NODE));
    CHECK(put(c, NULL, 0, 1).code == SLUICE_E_CLOSED);
    struct answer beyond = fetch(c, end + 5, 0);
    CHECK(beyond.code == 0 && beyond.closed);
}

#endif
