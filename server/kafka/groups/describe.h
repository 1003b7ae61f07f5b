/* Kafka's requests that list and describe groups. */
#ifndef SLUICE_KAFKA_GROUPS_DESCRIBE_H
#define SLUICE_KAFKA_GROUPS_DESCRIBE_H

#include "server/kafka/groups/group.h"

/* These return Kafka's names, such as "Stable" and "classic". */
const char *kafka_group_state_name(const struct kafka_group *g);
const char *kafka_group_type_name(const struct kafka_group *g);

int16_t kafka_groups_list(const struct kafka_groups *t, struct kafka_group_op *op);
int16_t kafka_classic_describe(struct kafka_group *g, struct kafka_group_op *op);
int16_t kafka_consumer_describe(struct kafka_group *g, struct kafka_group_op *op);

#endif
