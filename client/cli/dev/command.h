/* command.h: runs the COMMAND of `sluice dev -- COMMAND`. */
#ifndef SLUICE_CLI_DEV_COMMAND_H
#define SLUICE_CLI_DEV_COMMAND_H

#include "client/cli/dev/cluster.h"

#define DEV_CLUSTER_VARIABLE "SLUICE_DEV_CLUSTER" /* the directory, for `sluice dev fault` */

/* Returns a copy of the list of environment variables, without the options of `sluice dev`. The
 * caller frees the list, but not its strings. */
char **dev_environment_copy(void);
/* Starts the command with the variables of d->environment and those that select the cluster, and
 * sets d->children.command. Prints an error and returns false on failure. */
bool dev_command_start(struct dev_cluster *d);

#endif
