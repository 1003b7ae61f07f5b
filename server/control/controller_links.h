/* controller_links.h: failed links between running nodes.
 *
 * Nodes route around a failed link through other nodes (raft/links_paths.h). Both ends therefore
 * stay alive, keep reporting and may lead anything, but they depend on their relays: the loss of a
 * node splits the cluster if the remaining working links do not connect it.
 *
 * Nodes send the state of their links to all peers, so every node can answer, also while the
 * controller has no leader. Each end of a failed link counts it in the gauge sluice_links_failed;
 * alert on `sluice_links_failed > 0`. Lane 0 only. */
#ifndef SLUICE_CONTROLLER_LINKS_H
#define SLUICE_CONTROLLER_LINKS_H

#include <stdbool.h>
#include <stdint.h>

#include "proto/util/err.h"

struct controller;

/* Returns false if both nodes are up and the direct link between them has failed in either
 * direction. Otherwise returns true, also if one of them is down. */
bool controller_nodes_linked(const struct controller *c, uint32_t a, uint32_t b);
/* Returns the node's number of lanes, or this node's if that is unknown. */
unsigned controller_node_lanes(const struct controller *c, uint32_t node);
/* Returns for how long a node may send no report before it is marked DEAD. That is longer while
 * another node reaches it, because its reports are about to resume through a relay. */
uint64_t controller_dead_after_ms(const struct controller *c, uint32_t node);
/* Writes a note for `cluster status` that names the failed links. Returns false if none has. */
bool controller_links_note(const struct controller *c, char note[ERR_MAX]);

#endif
