/* Divides a table among the users of its account. A group counts for the user who first joined it
 * or committed to it, from feature level 15 on. Pure. */
#ifndef SLUICE_KAFKA_GROUPS_SHARES_H
#define SLUICE_KAFKA_GROUPS_SHARES_H

#include "server/kafka/groups/group.h"

/* They outlive a table, so that their metrics do. */
struct kafka_group_pools {
    struct fair_pool groups, bytes;
    struct fair_pool pattern_steps; /* in the second of this number */
    uint64_t pattern_second;
};

void kafka_group_pools_init(struct kafka_group_pools *p, struct fair_pools *list);
void kafka_group_pools_deinit(struct kafka_group_pools *p);

/* Sets the creator of a group that has none. It is stored with the group's next write. */
void kafka_group_set_creator(struct kafka_group *g, const char *user);
/* Counts the group with this size. A size of 0 removes it from the pools. */
void kafka_group_count(struct kafka_group *g, size_t bytes);
/* Returns true if the group may grow. `is_rebalance` permits a little more than the share. */
bool kafka_group_fits_share(const struct kafka_group *g, size_t bytes, bool is_rebalance);

/* These return true if the group's creator, or any user, has almost used up their share. */
bool kafka_group_nears_share(const struct kafka_group *g);
bool kafka_groups_near_share(const struct kafka_groups *t);

/* Returns true if the caller has capacity left in a pool that is cleared every second. */
bool kafka_steps_admit(struct fair_pool *steps, uint64_t *second, uint64_t now_ms,
                       const struct tenant *caller);
/* Returns true if the current operation may match a pattern now. */
bool kafka_groups_admit_pattern(const struct kafka_groups *t);
void kafka_groups_count_pattern(const struct kafka_groups *t, size_t steps);

#endif
