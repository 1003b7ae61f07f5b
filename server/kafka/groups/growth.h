/* Makes a running group read the partitions that are added to its topics (README.md). */
#ifndef SLUICE_KAFKA_GROUPS_GROWTH_H
#define SLUICE_KAFKA_GROUPS_GROWTH_H

#include "server/kafka/groups/group.h"

enum {
    KAFKA_GROWTH_PAUSE_MS = 10000, /* between an assignment and a forced rebalance */
    KAFKA_GROWTH_ATTEMPTS = 3,     /* forced rebalances for one partition count */
    KAFKA_GROWTH_MARKER_MS = 600000
};

/* Compares the assignments with the map if that has changed. Call it before they can change. */
void kafka_growth_check(struct kafka_group *g);
/* Records the new assignments of a classic group. */
void kafka_growth_note_assignments(struct kafka_group *g);
/* Starts a rebalance if a stable classic group lacks added partitions and its pause has ended. */
void kafka_growth_rebalance(struct kafka_group *g);
/* Removes the old markers of topics to which the group has still not committed. */
void kafka_growth_expire_markers(struct kafka_group *g);

#endif
