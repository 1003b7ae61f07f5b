/* Makes a running group read the partitions that are added to its topics (README.md). */
#ifndef SLUICE_KAFKA_GROUPS_GROWTH_H
#define SLUICE_KAFKA_GROUPS_GROWTH_H

#include "server/kafka/groups/group.h"

enum {
    KAFKA_GROWTH_PAUSE_MS = 10000, /* between an assignment and a forced rebalance */
    KAFKA_GROWTH_MARKER_MS = 600000
};

struct kafka_followed_topic {
    uint8_t id[16];
    /* The partitions from this one on were added and never assigned. It never falls, because a
     * cooperative rebalance assigns a moving partition to nobody. */
    uint32_t first_missing;
    uint32_t partitions; /* at the last comparison; 0 before the first */
    bool rebalanced;     /* by the coordinator, since `partitions` has risen */
    bool assigned;       /* only during a comparison */
};

/* Compares the assignments with the map if that has changed. Call it before they can change. */
void kafka_growth_check(struct kafka_group *g);
/* Records the new assignments of a classic group, or the new topics of a KIP-848 group. */
void kafka_growth_note_assignments(struct kafka_group *g);
/* Starts a rebalance if a stable classic group lacks added partitions, its pause has ended, and it
 * has a position in all other partitions. */
void kafka_growth_rebalance(struct kafka_group *g);
/* Removes the old markers of topics to which the group has still not committed. */
void kafka_growth_expire_markers(struct kafka_group *g);

#endif
