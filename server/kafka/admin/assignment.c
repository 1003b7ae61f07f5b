/* See assignment.h. */
#include "server/kafka/admin/assignment.h"

#include "server/state/controller_entry.h"

int16_t admin_check_assignment(const struct cluster_map *map, const int32_t *nodes, int32_t n,
                               int32_t expected, char err[ERR_MAX])
{
    if (n < 1 || n > STREAM_REPLICAS_MAX) {
        err_set(err, "a partition must have 1 to %d replicas", STREAM_REPLICAS_MAX);
        return KAFKA_E_INVALID_REPLICA_ASSIGNMENT;
    }
    if (n != expected) {
        err_set(err, "all partitions of a topic must have the same number of replicas");
        return KAFKA_E_INVALID_REPLICA_ASSIGNMENT;
    }
    for (int32_t i = 0; i < n; i++) {
        const struct map_node *node = cluster_map_node(map, (uint32_t)nodes[i]);
        bool valid = node != NULL && node->state != NODE_REMOVED;
        for (int32_t k = 0; k < i; k++) {
            valid = valid && nodes[k] != nodes[i];
        }
        if (!valid) {
            err_set(err, "broker %d does not exist, or is named twice for a partition", nodes[i]);
            return KAFKA_E_INVALID_REPLICA_ASSIGNMENT;
        }
    }
    return 0;
}
