/* controller_status.h: liveness as `cluster status` and `cluster check` show it. */
#ifndef SLUICE_CONTROLLER_STATUS_H
#define SLUICE_CONTROLLER_STATUS_H

#include <stdbool.h>
#include <stdint.h>

struct controller;

/* Returns true if this node's links receive from the node. The controller's leader also requires
 * its reports, once it has led for a few seconds. */
bool controller_node_alive(const struct controller *c, uint32_t node);

#endif
