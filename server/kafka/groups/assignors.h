/* The server-side assignors of the consumer protocol.
 *
 *   uniform  balances the members' partition counts, and moves as few partitions as it can
 *   range    gives each subscriber consecutive partitions, so that equal topics are aligned */
#ifndef SLUICE_KAFKA_GROUPS_ASSIGNORS_H
#define SLUICE_KAFKA_GROUPS_ASSIGNORS_H

#include "server/kafka/groups/group.h"

struct kafka_subscribed_topic {
    struct kafka_group_topic *topic;
    struct kafka_group_list *members; /* at least one, by index; an assignor may reorder them */
};

bool kafka_assignor_exists(const char *name);
/* Sets the target of every partition, with the assignor that most members prefer. Returns that
 * assignor's name. */
const char *kafka_assignor_run(const struct kafka_group *g,
                               const struct kafka_subscribed_topic *topics, size_t n);

#endif
