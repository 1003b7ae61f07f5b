/* quota.h: the commands of `sluice quota`. */
#ifndef SLUICE_CLI_QUOTA_H
#define SLUICE_CLI_QUOTA_H

#include "client/cli/cli.h"

extern const struct cli_command cli_quota_set, cli_quota_delete, cli_quota_list, cli_quota_usage;

#endif
