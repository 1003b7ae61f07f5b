/* A stopped group would read new partitions at the same time as older ones, and so receive a key's
 * records out of order. Its coordinator therefore keeps the scaling of its streams paused, for as
 * long as each stream retains the records from the group's last activity. */
#ifndef SLUICE_KAFKA_GROUPS_PAUSED_STREAMS_H
#define SLUICE_KAFKA_GROUPS_PAUSED_STREAMS_H

#include "server/kafka/groups/group.h"

struct lane;

/* Returns the next stream that the group pauses, or NULL. *cursor is NULL at the start. */
const struct map_stream *kafka_group_next_paused(const struct lane *l, const struct kafka_group *g,
                                                 const struct kafka_group_offset **cursor);
/* Sends the notices that are due for the table's groups. Call it every 10 seconds. */
void kafka_groups_renew_pauses(struct lane *l, const struct kafka_groups *t);

#endif
