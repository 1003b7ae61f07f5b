/* Resolves a subscription by regular expression, with a limit on the work. */
#ifndef SLUICE_KAFKA_GROUPS_TOPIC_REGEX_H
#define SLUICE_KAFKA_GROUPS_TOPIC_REGEX_H

#include "server/kafka/groups/group.h"

/* Lists the topics that the caller may read and whose whole name matches. The list is in the
 * operation's arena and points into the map. Returns NULL, or a message about the expression. */
const char *kafka_topic_regex_match(const struct kafka_groups *t, struct kafka_group_op *op,
                                    const char *regex, struct kafka_topic_names *matched);

#endif
