/* recover.h: `sluice cluster recover`, which continues the shards that have lost their majority. */
#ifndef SLUICE_CLI_RECOVER_H
#define SLUICE_CLI_RECOVER_H

#include "client/cli/cli.h"

extern const struct cli_command cli_cluster_recover;

#endif
