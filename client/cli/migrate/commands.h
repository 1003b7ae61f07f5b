/* The commands of `sluice migrate`. */
#ifndef SLUICE_MIGRATE_COMMANDS_H
#define SLUICE_MIGRATE_COMMANDS_H

#include "client/cli/cli.h"

extern const struct cli_command cli_migrate_copy, cli_migrate_groups, cli_migrate_verify,
    cli_migrate_finish, cli_migrate_acls;

#endif
