/* Declarations that the files of this directory share. */
#ifndef SLUICE_CONTROL_PLACEMENT_IMPL_H
#define SLUICE_CONTROL_PLACEMENT_IMPL_H

#include "server/control/placement/placement.h"
#include "server/control/placement/placement_view.h"

/* How long a node must have been up before balance moves leaderships, and replicas. */
enum { LEADERS_STABLE_MS = 5000, REPLICAS_STABLE_MS = 20000 };

/* Returns `normal_ms`, unless the setting test_balance_ms overrides it. */
static inline uint64_t balance_interval_ms(const struct controller *c, uint64_t normal_ms)
{
    return c->settings->test_balance_ms != 0 ? c->settings->test_balance_ms : normal_ms;
}

/* Returns true if the verdict on the node's health makes it give up its leaderships. */
bool unfit_to_lead(const struct controller *c, uint32_t node);

/* ---- placement_view.c ---- */

/* Describes only the nodes, which is enough to choose voters. */
void placement_view_nodes(const struct controller *c, const struct cluster_map *map,
                          struct planner_cluster *p);
/* Returns the id of the node at an index, or 0 for PLANNER_NONE. */
static inline uint32_t placement_node_id(const struct planner_cluster *p, unsigned node)
{
    return node != PLANNER_NONE ? p->nodes[node].id : 0;
}
/* Returns the shard's first joining replica, whose progress is watched, or NULL. */
const struct map_replica *placement_watched_replica(const struct map_shard *s);

/* ---- placement_totals.c ---- */

/* The nodes' totals as of the last plan. The numbers of replicas and leaders follow the map. */
struct placement_totals {
    struct cluster_map *map;
    struct planner_total of_node[NODES_MAX];
    uint32_t held[NODES_MAX];   /* replicas in any role, including those of deleted streams */
    bool moves_due, counts_due; /* a stream has changed that may need a move, or another count */
    struct {
        uint64_t until_ms;
        char reason[ERR_MAX];
    } drains[NODES_MAX]; /* the last results of drain_look() */
};

/* Returns the totals for a map, in time proportional to its changes. Returns NULL if there are
 * none yet, or if the list of nodes has changed. */
struct placement_totals *totals_follow(const struct controller *c, const struct cluster_map *map);
/* Takes the totals from a complete view of the map. */
void totals_reset(struct controller *c, struct cluster_map *map, const struct planner_cluster *p);
/* Describes the current nodes with their totals, and no shards. */
void totals_describe(struct controller *c, struct cluster_map *map, struct planner_cluster *out);
void totals_free(struct placement_totals *totals);

/* ---- reconciler_moves.c, move_notes.c ---- */

enum { MOVE_NOTES_MAX = PLANNER_CAUSES + 2 };

/* A move of a drain that has no target, or cannot finish. */
struct drain_obstacle {
    uint32_t node;
    uint64_t group;
    enum planner_cause cause;
};

/* The shards that requests have placed since the map last gained any. */
struct pending_shards {
    uint64_t next_group; /* of that map */
    uint32_t n;
    uint32_t replicas[NODES_MAX], leaders[NODES_MAX];
};

/* A node whose removal waits until it has no vote in the controller's group. */
struct pending_removal {
    uint32_t node;
    uint64_t until_ms; /* the request renews it while it waits */
};

/* Scans of all shards are apart by 1 ms for so many shards, so that they take a small part of the
 * loop: while replicas move, while moves are blocked, and while nothing happens. */
enum { VIEW_SHARDS_PER_MS = 100, BLOCKED_SHARDS_PER_MS = 10, QUIET_SHARDS_PER_MS = 2 };

/* What remains of the last plan. */
struct move_state {
    struct node_history *history;
    struct pending_removal removal;
    bool in_pass;
    struct pending_shards pending;
    struct placement_totals *totals;   /* may be NULL */
    uint64_t loads_ms;                 /* when the mean loads were updated */
    uint64_t earliest_ms, latest_ms;   /* for the next plan */
    uint32_t conditions;               /* a checksum of the nodes' states and the settings */
    uint32_t additions_mib[NODES_MAX]; /* the cost of running copies that replace no replica */
    struct placement_stats stats;
    struct drain_obstacle drains[NODES_MAX]; /* the first one of each node */
    unsigned n_drains;
    char notes[MOVE_NOTES_MAX][NOTE_LEN];
    unsigned n_notes;
};

/* Returns c->rec.moves, which it allocates on first use. */
struct move_state *placement_get_state(struct controller *c);
/* Returns the planner's options for the cluster's feature level and settings. */
struct planner_options moves_get_options(const struct controller *c);
/* Proposes a move of a replica, and records it. */
void moves_start(struct controller *c, const struct planner_cluster *p,
                 const struct planner_move *move);
void moves_clear_summary(struct move_state *state);
/* Sets the gauges, the drains' obstacles and the notes from a plan. */
void moves_summarize(struct controller *c, const struct planner_cluster *p,
                     const struct planner_plan *plan);
/* Returns what the operator can do about a blocked move. */
const char *moves_get_remedy(enum planner_cause cause);

/* ---- reconciler_shard.c ---- */

/* Returns the replica that should take over from the shard's leader, or NULL if none is ready. */
const struct map_replica *shard_choose_successor(const struct controller *c,
                                                 struct planner_cluster *p,
                                                 const struct map_shard *s,
                                                 const struct actual_group *a);

/* ---- reconciler_balance.c ---- */

/* Extends a plan by moves for balance and starts them, if a round is due. */
void balance_run(struct controller *c, struct planner_cluster *p, struct planner_plan *plan);
/* Makes the next round come as soon as in a small cluster. */
void balance_expect_change(struct controller *c);
/* Starts balancing now, even with `rebalance = false`, and continues until the load is even. It
 * also releases the pinned leaders that only this node knows. */
void balance_ask(struct controller *c);

/* What may hold back a move for balance. */
struct balance_state {
    bool off;        /* the setting rebalance is false: replicas move only on request */
    uint32_t down;   /* a node with replicas that is down, but not yet lost; 0 if none */
    uint32_t drains; /* a node whose drain makes progress; 0 if none */
    bool repairs;    /* a repair makes progress */
    bool spreads;    /* a move for zone spread or to an anchor is waiting, and goes first */
    unsigned moving; /* shards with a move in progress */
    struct planner_budget budget;
    uint64_t leaders_wait_ms, replicas_wait_ms; /* remaining wait after a node came up */
};
struct balance_state balance_get_state(const struct controller *c, const struct planner_cluster *p,
                                       const struct planner_plan *plan);

#define BALANCE_HOLD(name) SLUICE__REBALANCE_REPLY__HOLD__##name
/* Choose the next move, and return what holds it back. *out is valid for BALANCE_HOLD(FREE), unless
 * `state->spreads` is set for a replica. */
Sluice__RebalanceReply__Hold balance_next_leader(const struct planner_cluster *p,
                                                 const struct balance_state *state,
                                                 struct planner_move *out);
Sluice__RebalanceReply__Hold balance_next_replica(const struct planner_cluster *p,
                                                  const struct balance_state *state,
                                                  struct planner_move *out);

#endif
