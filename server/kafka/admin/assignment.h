/* Validates the replica assignments in requests. Sluice takes the number of replicas from them, and
 * chooses the nodes itself. */
#ifndef SLUICE_KAFKA_ADMIN_ASSIGNMENT_H
#define SLUICE_KAFKA_ADMIN_ASSIGNMENT_H

#include "server/kafka/call.h"

/* Checks that a partition's list has `expected` different nodes of the cluster. Returns 0, or
 * INVALID_REPLICA_ASSIGNMENT with a message. */
int16_t admin_check_assignment(const struct cluster_map *map, const int32_t *nodes, int32_t n,
                               int32_t expected, char err[ERR_MAX]);

#endif
