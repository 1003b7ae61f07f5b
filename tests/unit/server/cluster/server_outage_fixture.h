/* Five nodes with a stream "s", whose shard 0 stops when two of them are down. */
#ifndef SLUICE_SERVER_OUTAGE_FIXTURE_H
#define SLUICE_SERVER_OUTAGE_FIXTURE_H

#include "tests/unit/server/cluster/server_cluster_fixture.h"

enum { OUTAGE_NODES = 5, OUTAGE_SHARDS = 40, OUTAGE_NOTICED_MS = 5000 };

/* Nodes are counted from 0. */
struct outage {
    unsigned victims[2]; /* they have replicas of shard 0, and the first one leads it */
    unsigned survivor;   /* has its third replica */
    unsigned bystander;  /* has none */
    uint32_t working;    /* a shard with a replica on at most one victim */
};

static char outage_accept_loss[OUTAGE_NODES][32];

/* A story's own `tune` function must call this. */
static inline void outage_tune(struct settings *s, unsigned node)
{
    snprintf(s->accept_loss, sizeof s->accept_loss, "%s", outage_accept_loss[node]);
    s->controller_nodes = OUTAGE_NODES;
    s->rebalance = false;
}

static inline const struct map_shard *outage_shard(const struct world *w, unsigned node,
                                                   uint32_t shard)
{
    return cluster_map_shard(cluster_map_stream_by_id(w->nodes[node].node->map, w->stream_id),
                             shard);
}

static inline bool outage_stops(const struct outage *o, const struct map_shard *s)
{
    return cluster_map_replica(s, o->victims[0] + 1) != NULL &&
           cluster_map_replica(s, o->victims[1] + 1) != NULL;
}

/* Creates the stream in an open world, and chooses the nodes. */
static inline struct outage outage_prepare(struct world *w)
{
    run_ms(w, 3000);
    create_shards(w, 0, "s", OUTAGE_SHARDS, 3);
    run_ms(w, 3000);
    const struct map_shard *s = outage_shard(w, 0, 0);
    w->group = s->group;
    struct outage o = {.victims = {await_leader(w, NO_NODE)}};
    for (unsigned i = 0; i < OUTAGE_NODES; i++) {
        if (cluster_map_replica(s, i + 1) == NULL) {
            o.bystander = i;
        } else if (i != o.victims[0]) {
            o.victims[1] = o.survivor;
            o.survivor = i;
        }
    }
    while (outage_stops(&o, outage_shard(w, 0, o.working))) {
        CHECK(++o.working < OUTAGE_SHARDS);
    }
    return o;
}

static inline void outage_begin(struct world *w, const struct outage *o, enum sim_crash how)
{
    node_down(w, o->victims[0], how);
    node_down(w, o->victims[1], how);
    run_ms(w, OUTAGE_NOTICED_MS);
}

/* Starts a victim with an empty disk, and accepts the loss. */
static inline void outage_replace_disk(struct world *w, const struct outage *o, unsigned node)
{
    const struct map_node *n = cluster_map_node(w->nodes[o->survivor].node->map, node + 1);
    snprintf(outage_accept_loss[node], sizeof outage_accept_loss[node], "node%u:%llu", node + 1,
             (unsigned long long)n->incarnation + 1);
    sim_disk_wipe(w->nodes[node].host);
    node_up(w, node);
    run_ms(w, 15000);
    CHECK(cluster_map_replica(outage_shard(w, o->survivor, 0), node + 1)->joining);
}

static inline void outage_end(struct world *w, const struct outage *o)
{
    node_up(w, o->victims[0]);
    node_up(w, o->victims[1]);
    run_ms(w, OUTAGE_NOTICED_MS);
}

#endif
