/* balance_plan.h: chooses the next leadership or replica to move, so that nodes share the load. It
 * is a pure function of its input. Applying moves repeatedly converges, because no move is undone
 * while the load is constant.
 *
 * Leaderships are balanced by write load, then by count:
 * - A node gives one up if the receiver ends up clearly below the giver's former load.
 * - Counts are evened out where that worsens no node's load.
 *
 * Replicas are balanced by zone, then by count:
 * - A replica leaves a zone that has another replica of its shard for a zone with fewer.
 * - The node with the most replicas gives one to the node with the fewest, unless that crowds a
 *   zone.
 * - A node that is low on disk space counts as holding an extra quarter of the mean.
 *
 * Whether a move may start now depends on struct balance_state. */
#ifndef SLUICE_BALANCE_PLAN_H
#define SLUICE_BALANCE_PLAN_H

#include <stdbool.h>
#include <stdint.h>

#include "server/limits.h"

enum {
    /* minimum gain of a leadership move, in percent of the mean node load */
    BALANCE_GAIN_PERCENT = 20,
    BALANCE_GAIN_KIB = 64, /* minimum gain of a leadership move, in KiB/s */
    /* loads are rounded down to multiples of this many KiB/s; below it a shard is idle */
    BALANCE_IDLE_KIB = 16,
    /* replica counts may differ by 1 plus this percentage of the mean */
    BALANCE_SPREAD_PERCENT = 5,
    BALANCE_MOVES_MAX = 2 /* limit on shards with a replica move in progress */
};

struct balance_node {
    unsigned zone;     /* zone number, equal for nodes in the same zone */
    bool leads;        /* may give up and receive leaderships */
    bool gives, takes; /* may give up replicas; may receive replicas */
    bool low_on_space; /* has much less free disk space than other nodes */
};

/* A shard as input to the balancer. Nodes are identified by their index in balance_input.nodes. */
struct balance_shard {
    uint64_t group;
    uint32_t kib_per_s; /* write load */
    uint32_t stream;    /* identifies the stream; a stream's shards must be adjacent in the list */
    /* nodes that hold its replicas once the moves in progress finish */
    uint8_t nodes[REPLICAS_MAX];
    uint8_t n_nodes;
    uint8_t leader;                   /* preferred leader */
    bool leader_stays, replicas_stay; /* must not be moved, because another change is in progress */
    bool closed; /* split or merged: its load is historical, and is no reason to move its leader */
};

struct balance_input {
    const struct balance_node *nodes;
    unsigned n_nodes;
    const struct balance_shard *shards;
    unsigned n_shards;
};

enum balance_reason { BALANCE_LOAD, BALANCE_LEADERS, BALANCE_ZONES, BALANCE_REPLICAS };

struct balance_move {
    enum balance_reason reason;
    unsigned shard; /* index in balance_input.shards */
    unsigned from, to;
};

/* Find the best leadership move or replica move, ignoring the cluster's state. They return false if
 * the cluster is balanced. */
bool balance_leader(const struct balance_input *in, struct balance_move *out);
bool balance_replica(const struct balance_input *in, struct balance_move *out);
/* Updates the shard list to reflect a move. */
void balance_apply(struct balance_shard *shards, const struct balance_move *move);

/* ---- whether to move now ---- */

struct balance_state {
    bool off;        /* the setting rebalance is false: replicas move only on request */
    uint32_t dead;   /* id of a dead node that holds replicas; 0 if none */
    uint32_t drains; /* id of a draining node; 0 if none */
    bool unwell;     /* some shard lacks a leader or a replica */
    unsigned moving; /* number of shards with a replica move in progress */
    uint64_t leaders_wait_ms, replicas_wait_ms; /* remaining wait after a node came up */
};

enum balance_hold {
    BALANCE_FREE,     /* the move may start */
    BALANCE_EVEN,     /* no move is needed */
    BALANCE_DEAD,     /* no move is chosen while a node with replicas is dead */
    BALANCE_DRAINS,   /* no replica move is chosen while a node is draining */
    BALANCE_DEGRADED, /* no replica move is chosen while a shard lacks a leader or a replica */
    BALANCE_OFF,      /* a move is chosen, but rebalancing is switched off */
    BALANCE_BUSY,     /* a move is chosen, but BALANCE_MOVES_MAX others are in progress */
    BALANCE_SETTLES,  /* a move is chosen, but a node came up too recently */
};

/* Choose the next move and return what blocks it, if anything. *out is set for BALANCE_FREE, and
 * for BALANCE_OFF and the values after it. */
enum balance_hold balance_next_leader(const struct balance_input *in, const struct balance_state *s,
                                      struct balance_move *out);
enum balance_hold balance_next_replica(const struct balance_input *in,
                                       const struct balance_state *s, struct balance_move *out);

/* Computes the sequence of moves that would balance the cluster, ignoring the setting and the rate
 * limits. `shards` must be the shards of `in`, and is updated by the moves. Returns their number;
 * `max` means that there may be more. */
unsigned balance_preview(const struct balance_input *in, const struct balance_state *s,
                         struct balance_shard *shards, struct balance_move *out, unsigned max);

#endif
