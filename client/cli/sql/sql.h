/* sql.h: `sluice sql --remote`, which runs a statement on a worker. */
#ifndef SLUICE_CLI_SQL_H
#define SLUICE_CLI_SQL_H

#include "client/cli/cli.h"

/* Sends the command line's statement to a worker and prints the result. Returns the exit status. */
int sql_remote(struct cli *c);

#endif
