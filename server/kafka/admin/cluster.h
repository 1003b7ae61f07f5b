/* The cluster as Kafka clients see it. */
#ifndef SLUICE_KAFKA_ADMIN_CLUSTER_H
#define SLUICE_KAFKA_ADMIN_CLUSTER_H

#include "server/kafka/call.h"
#include "server/kafka/protocol/operations.h"

/* Fills in all of a Metadata response but the topics. */
void admin_describe_brokers(struct kafka_call *call, bool with_operations,
                            struct kafka_metadata_response *response);
/* Lists the node among the brokers of that response, unless it is there. */
void admin_add_broker(const struct kafka_call *call, struct kafka_metadata_response *response,
                      const struct map_node *node);
/* Returns the highest replication factor that a new topic can have. */
uint32_t admin_replicas_max(const struct lane *l);
uint32_t admin_replicas_default(const struct lane *l);

#endif
