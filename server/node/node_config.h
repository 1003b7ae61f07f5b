/* node_config.h: the settings that a node runs with: its files, overridden by the cluster's values
 * (server/control/config). Each lane gets its own copy. All functions run on lane 0. */
#ifndef SLUICE_NODE_CONFIG_H
#define SLUICE_NODE_CONFIG_H

#include "server/node/node_impl.h"

/* Loads the node's copy of the cluster's settings. Call it before the lanes are created. */
void node_config_open(struct node *n);
/* Returns true if the copy is still being written, and then calls done(n) afterwards. */
bool node_config_wait_for_save(struct node *n, void (*done)(void *arg));
void node_config_close(struct node *n);

/* Returns the settings in effect. The address never changes. */
const struct settings *node_config_settings(const struct node *n);
/* Adopts the settings of n->map, if they are newer. Call it before the lanes get that map. */
void node_config_follow_map(struct node *n);
/* Implements controller_options.config_checked. */
void node_config_receive_check(void *node, const Sluice__ConfigCheck *check);
/* Returns false for the first moments after a start, in which the cluster may still adopt values
 * from this node's files. */
bool node_config_is_settled(const struct node *n);
/* Returns the number of settings in which the node's files differ from the cluster. */
unsigned node_config_count_differing(const struct node *n);

#endif
