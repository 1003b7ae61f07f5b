/* level.h: shows the cluster's feature level. */
#ifndef SLUICE_CLI_LEVEL_H
#define SLUICE_CLI_LEVEL_H

#include "client/cli/cli.h"

/* Adds the keys about the feature level to `object`, and returns it. An older node reports none. */
json_t *level_add_json(json_t *object, const Sluice__ClusterStatusReply *r);
/* Prints the lines about the feature level, as in `sluice cluster status`. */
void level_print(const Sluice__ClusterStatusReply *r);
/* Returns CLI_DONE if the cluster has reached the level, and otherwise prints that `what` needs it.
 * An older node would ignore the fields of a request that it does not know. */
int level_require(struct cli *c, unsigned level, const char *what);

#endif
