/* The capacity of a table, and the eviction of idle groups. Pure. */
#ifndef SLUICE_KAFKA_GROUPS_CAPACITY_H
#define SLUICE_KAFKA_GROUPS_CAPACITY_H

#include "server/kafka/groups/group.h"

/* Returns true if the group may take `bytes` more for its members or its pending offsets. */
bool kafka_group_fits_reserve(const struct kafka_group *g, size_t bytes);
/* Returns true if a part of the group's members or assignments may change its size. */
bool kafka_group_fits(const struct kafka_group *g, size_t old_bytes, size_t new_bytes);
void kafka_group_resize(struct kafka_group *g, size_t old_bytes, size_t new_bytes);
/* Notes that the items have the group's current members. */
void kafka_group_mark_stored(struct kafka_group *g);

/* Returns true if the group's offsets may grow by `bytes`. The first ones decide its tenure. */
bool kafka_group_admit_offsets(struct kafka_group *g, size_t bytes);
void kafka_group_resize_offsets(struct kafka_group *g, size_t old_bytes, size_t new_bytes);
/* Returns true if the group has offsets that may be evicted before they expire. */
bool kafka_group_is_provisional(const struct kafka_group *g);

/* Enables the formats and the capacity of feature level 15. */
void kafka_groups_extend(struct kafka_groups *t);
/* Deletes idle groups without guaranteed offsets while the table is nearly full. */
void kafka_groups_evict(struct kafka_groups *t);
/* Gives free guaranteed capacity to provisional groups. */
void kafka_groups_promote(struct kafka_groups *t);

#endif
