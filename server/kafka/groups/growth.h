/* Makes a running group read the partitions that are added to its topics, and keeps the resulting
 * rebalances from skipping records (README.md). */
#ifndef SLUICE_KAFKA_GROUPS_GROWTH_H
#define SLUICE_KAFKA_GROUPS_GROWTH_H

#include "server/kafka/groups/group.h"

enum {
    KAFKA_GROWTH_PAUSE_MS = 10000, /* between an assignment and a forced rebalance */
    KAFKA_GROWTH_ATTEMPTS = 3,     /* forced rebalances for one partition count */
    KAFKA_GROWTH_MARKER_MS = 600000,
    /* Rebalances follow a split within this time. By default, clients refresh their metadata after
     * five minutes, and each of two rebalances can wait five more for a slow member. */
    KAFKA_GROWTH_PERIOD_S = 900,
    KAFKA_GROWTH_RESET_MS = 30000,    /* from a member's OffsetFetch to its ListOffsets */
    KAFKA_GROWTH_REPLAY_MS = 600000,  /* a group without any commit goes back at most this far */
    KAFKA_GROWTH_CLOCK_SKEW_MS = 1000 /* by which a shard's clock may lag the coordinator's */
};

struct kafka_followed_topic {
    uint8_t id[16];
    /* The log's time and the partition count when the group was assigned the topic. They are stored
     * with the id. Both are 0 below the feature level, or if the group has no capacity for them. */
    uint64_t start_ms;
    uint32_t start_partitions;

    /* The partitions from this one on were added and never assigned. It never falls, because a
     * cooperative rebalance assigns a moving partition to nobody. */
    uint32_t first_missing;
    uint32_t partitions;       /* at the last comparison; 0 before the first */
    unsigned attempts;         /* since `partitions` has risen */
    size_t reader;             /* the index of a member that reads it; conversions outdate it */
    bool assigned, subscribed; /* only during a comparison */
};

/* Compares the assignments with the map if that has changed. Call it before they can change. */
void kafka_growth_check(struct kafka_group *g);
/* Records the new assignments of a classic group, or the new topics of a KIP-848 group. */
void kafka_growth_note_assignments(struct kafka_group *g);
/* Starts a rebalance if a stable classic group lacks added partitions and its pause has ended. */
void kafka_growth_rebalance(struct kafka_group *g);
/* Removes the old markers of topics to which the group has still not committed. */
void kafka_growth_expire_markers(struct kafka_group *g);
/* Adds a stored topic to a group that is being loaded. The ids must ascend. */
void kafka_growth_load_topic(struct kafka_group *g, const struct kafka_followed_topic *stored);
/* Forgets the topics of a group whose last member has left. */
void kafka_growth_forget_topics(struct kafka_group *g);

/* Expects a ListOffsets from the sender of this OffsetFetch, if that is a member. */
void kafka_growth_expect_reset(struct kafka_group *g, const struct kafka_group_op *op);
/* Handles ListOffsets. A partition's `timestamp` in the response is the arrival time from which the
 * sender must read it to skip nothing, or -1 if none of the table's groups requires that. The
 * response has no topics if no group expects the request. */
int16_t kafka_growth_list_starts(struct kafka_groups *t, struct kafka_group_op *op);

#endif
