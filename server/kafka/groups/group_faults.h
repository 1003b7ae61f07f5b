/* Rebalances groups for `sluice dev --faults`. See server/lane/faults.h. */
#ifndef SLUICE_KAFKA_GROUPS_GROUP_FAULTS_H
#define SLUICE_KAFKA_GROUPS_GROUP_FAULTS_H

#include "server/kafka/groups/table.h"
#include "server/lane/faults.h"

/* Rebalances the stable groups if that fault has begun since *seen_ms. Call it within a batch. */
void kafka_groups_inject_rebalance(struct kafka_groups *t, const struct lane *l, uint64_t *seen_ms);

#endif
