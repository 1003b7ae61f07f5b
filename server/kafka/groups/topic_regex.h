/* Resolves a subscription by regular expression, with a limit on the work for each heartbeat. */
#ifndef SLUICE_KAFKA_GROUPS_TOPIC_REGEX_H
#define SLUICE_KAFKA_GROUPS_TOPIC_REGEX_H

#include "server/kafka/groups/group.h"

/* A part of one pass over the topics, in the order of their names. */
struct kafka_regex_scan {
    const char *regex;
    const char *from;                  /* the first name to match; NULL: from the start */
    struct kafka_topic_names previous; /* the result for the names that this part does not reach */

    /* The output is in the operation's arena, and points into the map. */
    struct kafka_topic_names matched;
    const char *next; /* where to continue; NULL: the pass is complete */
};

/* Lists the topics that the caller may read and whose whole name matches. Returns NULL, or a
 * message about the expression. Whether it fails never depends on the topics. */
const char *kafka_topic_regex_scan(const struct kafka_group *g, struct kafka_group_op *op,
                                   struct kafka_regex_scan *scan);
/* Removes the names that do not match, and adds the work to *steps. Returns false if the expression
 * is invalid or takes too many steps. */
bool kafka_regex_filter(struct kafka_group_op *op, const char *regex,
                        struct kafka_topic_names *list, size_t steps_max, size_t *steps);

#endif
