/* planner.h: chooses the nodes for replicas, shard leaders and the controller's voters. It is a
 * pure function of its input: it has no clock and does no I/O. README.md has the rules.
 *
 * The caller fills a struct planner_cluster with nodes and shards, and calls planner_prepare().
 * Nodes are identified by their index in `nodes`, and a set of nodes is a bit mask of such indexes.
 * Functions that take the cluster without `const` add their decision to its totals, so that later
 * decisions take it into account. */
#ifndef SLUICE_PLACEMENT_PLANNER_H
#define SLUICE_PLACEMENT_PLANNER_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "server/limits.h"

enum { PLANNER_NONE = UINT8_MAX }; /* no node */

/* Limits on a node's fill, in percent of its capacity, including the copies in flight. */
enum {
    PLANNER_FILL_TEMPORARY = 75, /* for a replica that stands in for one of a lost zone */
    PLANNER_FILL_LIMIT = 85,     /* for repair, draining and balance */
    PLANNER_FILL_TIGHT = 92,     /* for a move that restores zone spread, from a node as full */
    PLANNER_FILL_CANCEL = 95     /* copies in flight are cancelled above it */
};

/* A node has one budget for the copies that it sends, and one for those that it receives. A copy
 * costs a minimum plus its bytes, and starts while both of its nodes are below the limit. */
enum {
    PLANNER_COPY_MIN_MIB = 32,
    PLANNER_COPY_MAX_MIB = 512,
    PLANNER_REPAIR_BUDGET_MIB = 4096,  /* for a replica of a lost node */
    PLANNER_DRAIN_BUDGET_MIB = 3072,   /* for drains and additional replicas */
    PLANNER_BALANCE_BUDGET_MIB = 2048, /* for balance, zone spread and attached shards */
    PLANNER_LEADER_BUDGET = 16         /* leaderships that a node gains or loses in one plan */
};

/* ---- input ---- */

struct planner_node {
    uint32_t id;
    uint8_t zone;  /* below NODES_MAX; a node without a zone has a number of its own */
    uint8_t lanes; /* at most LANES_MAX; 0 counts as 1 */
    bool member;   /* it has joined, and is neither draining nor removed; it may be down */
    bool draining; /* its replicas must move */
    bool up;
    bool lost;    /* it has been down for so long that its replicas must be rebuilt */
    bool fit;     /* it is up and can take a replica now: not stopping, stalled or locked */
    bool failing; /* it has not been fit for so long that copies to it should be given up */
    bool full;    /* it refuses records */
    bool leads;   /* it is fit, and may lead shards */
    bool slow;    /* its network cannot keep up, so balancing gives it no further replicas */
    bool settled; /* it has been up long enough to be trusted with the replicas that it has */
    /* It is connected, but has yet to report to a new controller. It can take new shards. */
    bool expected;
    uint64_t unreachable; /* the nodes that it reaches only through a relay */
    bool disk_known;      /* otherwise its space is not limited */
    uint64_t available;   /* bytes that it can still write, without its reserve */
    uint64_t reclaimable; /* the part of `available` that dead records still occupy */
    uint64_t stored;      /* bytes of its journals without those; 0 if unknown */
    /* The sum of `available` and `stored` without its jitter, for balance; 0 if unknown. */
    uint64_t steady_capacity;
};

enum planner_role { PLANNER_VOTING, PLANNER_JOINING, PLANNER_LEAVING };

struct planner_replica {
    uint8_t node;
    uint8_t role;     /* enum planner_role */
    uint8_t replaces; /* JOINING: the node whose replica leaves afterwards, or PLANNER_NONE */
    bool empty;       /* its log is lost, and it is about to join again */
    bool behind;      /* VOTING: it lacks many records, and will copy them */
    bool finishing;   /* JOINING: it votes already, so it is too late to cancel it */
    bool stuck;       /* JOINING: its copy makes no progress */
};

struct planner_shard {
    uint64_t group;
    /* The shard whose nodes this one should share, or NULL. An anchor has no anchor itself. */
    struct planner_shard *anchor;
    uint64_t attached;  /* bytes of the shards that it anchors; set by planner_prepare() */
    uint64_t bytes;     /* of one replica, on local disk */
    uint64_t copied;    /* bytes that the joining replica on `copying` has already */
    uint64_t excess;    /* bytes that a copy may take beyond `bytes`, since an earlier one did */
    uint64_t avoid;     /* the nodes to which a copy of this shard failed recently */
    uint32_t stream;    /* identifies the stream; a stream's shards must be adjacent */
    uint32_t load;      /* KiB/s written during about the last minute; balances leaders */
    uint32_t long_load; /* KiB/s over a longer time; balances replicas */
    struct planner_replica replicas[REPLICAS_MAX];
    uint8_t n_replicas;
    uint8_t wanted;  /* the number of replicas that it should have */
    uint8_t leader;  /* the preferred one, or PLANNER_NONE */
    uint8_t sender;  /* the actual leader, from which replicas copy, or PLANNER_NONE */
    uint8_t copying; /* the node that `copied` refers to */
    bool size_known; /* otherwise planner_prepare() estimates `bytes` */
    bool led;        /* it has a leader, without which its replicas cannot change */
    bool closed;     /* it was split or merged, so its load is historical */
    bool pinned;     /* an operator chose the leader: balance moves neither it nor its replica */
    bool leader_stays, replicas_stay; /* balance must leave them alone for now */
};

/* What a node holds once the moves in flight have finished. An anchor and its attached shards count
 * as one shard, on the anchor's nodes. */
struct planner_total {
    uint64_t capacity; /* bytes that its journals can grow to */
    uint64_t incoming; /* bytes that copies to it have yet to write */
    uint64_t behind;   /* size of its replicas that are behind */
    uint64_t attached; /* bytes that will follow the anchors that are being copied to it */
    uint64_t bytes, load, leader_load;
    uint32_t replicas, leaders;
};

struct planner_cluster {
    struct planner_node nodes[NODES_MAX];
    unsigned n_nodes;
    struct planner_shard *shards; /* the caller's */
    unsigned n_shards;
    /* Set by planner_prepare(). */
    struct planner_total totals[NODES_MAX];
    uint64_t zones[NODES_MAX]; /* the nodes of each zone */
};

void planner_prepare(struct planner_cluster *p);
/* Derives `zones` and the capacities from the nodes, and keeps the other totals. */
void planner_prepare_nodes(struct planner_cluster *p);
/* Returns the index of the node with this id, or PLANNER_NONE. */
unsigned planner_find_node(const struct planner_cluster *p, uint32_t id);
/* Returns the number of nodes on which new shards can be placed, including those that are down. */
unsigned planner_count_members(const struct planner_cluster *p);

static inline uint64_t planner_bit(unsigned node)
{
    return (uint64_t)1 << node;
}

/* ---- decisions ---- */

/* The values are those of RebalanceMove.Reason in the native protocol. */
enum planner_reason {
    PLANNER_LEADER_LOAD,  /* more is written to the shards that the source leads */
    PLANNER_LEADER_COUNT, /* the source leads more shards */
    PLANNER_ZONES,        /* the shard has another replica in the source's zone */
    PLANNER_COUNT,        /* the source has more replicas */
    PLANNER_FILL,         /* the source's disk is fuller */
    PLANNER_LOAD,         /* more is written to the source's replicas */
    PLANNER_REPAIR,       /* the source is lost */
    PLANNER_DRAIN,        /* the source is draining */
    PLANNER_MISSING,      /* the shard has too few replicas; there is no source */
    PLANNER_FOLLOW        /* the shard's anchor is on the target, and not on the source */
};

enum planner_status {
    PLANNER_START,   /* the move may start now */
    PLANNER_QUEUED,  /* it waits for other copies to finish */
    PLANNER_RUNNING, /* it is in flight, and should go on */
    PLANNER_BLOCKED, /* it has no target, or is in flight and can neither finish nor be cancelled */
    PLANNER_CANCEL   /* it is in flight, and should be cancelled */
};

enum planner_cause {
    PLANNER_NO_CAUSE,
    /* Of blocked moves. */
    PLANNER_NO_NODE,      /* every eligible node has a replica of the shard */
    PLANNER_NO_SPACE,     /* every possible target would exceed its fill limit */
    PLANNER_ZONE_LOST,    /* the same, by PLANNER_FILL_TEMPORARY */
    PLANNER_TARGET_UNFIT, /* the possible targets are down or stalled, or failed lately */
    PLANNER_NO_LEADER,
    /* Of moves in flight. */
    PLANNER_NOT_NEEDED, /* the source is healthy, and the move would improve nothing */
    PLANNER_TARGET_FULL,
    PLANNER_TARGET_FAILING,
    PLANNER_TARGET_DRAINS,
    PLANNER_NO_PROGRESS,
    PLANNER_CAUSES
};

struct planner_move {
    uint32_t shard;   /* index in planner.shards */
    uint8_t from, to; /* each may be PLANNER_NONE */
    uint8_t instead;  /* PLANNER_CANCEL: another possible target, or PLANNER_NONE */
    enum planner_reason reason;
    enum planner_status status;
    enum planner_cause cause; /* of PLANNER_BLOCKED and PLANNER_CANCEL */
};

/* Return phrases that complete "because ...". */
const char *planner_reason_text(enum planner_reason reason);
const char *planner_cause_text(enum planner_cause cause);

/* ---- single choices ---- */

/* Places `n` new shards of one stream. `out` receives `replicas` node ids for each, the preferred
 * leader first. The shards' groups will be consecutive. Nodes that are down are used only if too
 * few are up. Returns false if there are fewer members than `replicas`. */
bool planner_place(struct planner_cluster *p, unsigned n, unsigned replicas, uint64_t first_group,
                   uint32_t *out);
/* Chooses the node for one more replica of the shard. Returns PLANNER_NONE and sets *cause if there
 * is none. planner_repair() makes this choice for every shard with fewer replicas than `wanted`. */
unsigned planner_choose_addition(struct planner_cluster *p, const struct planner_shard *s,
                                 enum planner_cause *cause);
/* Chooses the replica to drop from a shard that has too many, and returns its node. It prefers a
 * replica that is joining, then one that is empty, down or draining, then one that may not lead,
 * then one that shares its zone, then the one on the busiest node. Returns PLANNER_NONE while a
 * replica is being replaced, and while a healthy shard has only nodes that its anchor has too. */
unsigned planner_choose_drop(struct planner_cluster *p, const struct planner_shard *s);
/* Chooses the leader among `candidates`. Returns PLANNER_NONE if the set is empty. */
unsigned planner_choose_leader(struct planner_cluster *p, uint64_t candidates, uint64_t group);

/* ---- repair, draining and zone spread ---- */

struct planner_options {
    bool cancel; /* otherwise a copy in flight can only be given another target */
    bool spread; /* otherwise moves for PLANNER_ZONES and PLANNER_FOLLOW stay PLANNER_QUEUED */
};

/* What the copies in flight take of each node's budgets. */
struct planner_budget {
    uint32_t sending_mib[NODES_MAX], receiving_mib[NODES_MAX];
    uint64_t worst_case[NODES_MAX]; /* bytes that they write if their sizes are underestimated */
    uint64_t guessing;              /* the targets of copies whose size is unknown */
};
uint32_t planner_copy_cost_mib(uint64_t bytes);
/* Returns true if the budget lets a move that has a target start now. */
bool planner_budget_admits(const struct planner_budget *budget, const struct planner_cluster *p,
                           const struct planner_move *move);

struct planner_plan {
    /* First the moves in flight, then the needed ones, the most endangered shard first. */
    struct planner_move *moves;
    size_t n_moves, capacity;
    struct planner_budget budget; /* of the moves that run or start */
};

/* Reviews the moves in flight. Then it finds a target for every replica that is missing, is on a
 * lost or draining node, shares its zone needlessly, or is apart from its anchor.
 * Free the plan with planner_plan_free(). */
void planner_repair(const struct planner_cluster *p, struct planner_options options,
                    struct planner_plan *out);
void planner_plan_free(struct planner_plan *plan);

/* What planner_repair() would make of the replicas on a set of nodes, if those were lost. */
struct planner_rebuild {
    uint32_t replicas;      /* on the lost nodes */
    uint32_t without_node;  /* those for which no other node exists, whatever its space */
    uint32_t without_space; /* those that fit on none of the possible nodes */
    uint64_t bytes;         /* of all `replicas` */
    uint64_t missing_bytes; /* of those `without_space` */
};
/* Considers only nodes and space, not whether the shards would keep a majority. */
void planner_estimate_rebuild(const struct planner_cluster *p, uint64_t lost,
                              struct planner_rebuild *out);

/* ---- balance ---- */

/* Find the best move of a leader or of a replica. They return false if none is worthwhile. Applying
 * such moves repeatedly ends, and undoes none of them, while sizes and loads are constant. */
bool planner_balance_leader(const struct planner_cluster *p, struct planner_move *out);
bool planner_balance_replica(const struct planner_cluster *p, struct planner_move *out);
/* Append as many such moves to a plan of planner_repair() as the budgets allow, and record them in
 * the shards and the totals. They scan the shards a limited number of times. */
void planner_balance_leaders(struct planner_cluster *p, struct planner_plan *plan);
void planner_balance_replicas(struct planner_cluster *p, struct planner_plan *plan);
/* Changes the shard and the totals as if a move that has a target had finished. */
void planner_apply(struct planner_cluster *p, const struct planner_move *move);

/* ---- the controller's voters ---- */

struct planner_voters {
    uint64_t members;  /* of the controller's group */
    uint64_t current;  /* the voters */
    uint64_t eligible; /* the nodes that may vote; it includes voters that are down only briefly */
    uint64_t steady;   /* those of them that may take the place of a healthy voter */
    unsigned leader;   /* keeps its vote if it is eligible */
    unsigned size;     /* the number of voters wanted, if there are enough nodes */
};
/* Returns 5, or 3 if fewer than five nodes remain or only three voters would survive the loss of
 * any zone. It reads only the planner's nodes. */
unsigned planner_count_voters(const struct planner_cluster *p);
/* Returns the voters that the controller should have next. It replaces at most one healthy voter,
 * and only to improve the spread over zones. It reads only the planner's nodes. */
uint64_t planner_choose_voters(const struct planner_cluster *p, const struct planner_voters *v);

#endif
