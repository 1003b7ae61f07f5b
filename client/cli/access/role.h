/* role.h: the commands of `sluice role`. */
#ifndef SLUICE_CLI_ROLE_H
#define SLUICE_CLI_ROLE_H

#include "client/cli/cli.h"

extern const struct cli_command cli_role_create, cli_role_update, cli_role_list, cli_role_describe,
    cli_role_delete, cli_role_attach, cli_role_detach, cli_role_policy, cli_role_assume;

#endif
