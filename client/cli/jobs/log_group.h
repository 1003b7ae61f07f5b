/* log_group.h: the commands of `sluice logs`, which manage and read log groups. */
#ifndef SLUICE_CLI_LOG_GROUP_H
#define SLUICE_CLI_LOG_GROUP_H

#include "client/cli/cli.h"

extern const struct cli_command cli_logs_create, cli_logs_list, cli_logs_describe, cli_logs_update,
    cli_logs_delete, cli_logs_tail;

#endif
