/* controller_status.h: liveness as `cluster status` and `cluster check` show it. */
#ifndef SLUICE_CONTROLLER_STATUS_H
#define SLUICE_CONTROLLER_STATUS_H

#include <stdbool.h>
#include <stdint.h>

struct controller;
struct map_shard;

/* Returns true if this node's links receive from the node. The controller's leader also requires
 * its reports, once it has led for a few seconds. */
bool controller_node_alive(const struct controller *c, uint32_t node);

/* A walk over all shards mostly waits for memory. It therefore calls this function for the shard
 * that is PREFETCH_SHARDS ahead, to load what controller_look() reads. */
enum { PREFETCH_SHARDS = 8 };
void controller_prefetch_shard(const struct controller *c, const struct map_shard *s);

#endif
