/* sql.h: sluice sql, where the statement runs elsewhere. */
#ifndef SLUICE_CLI_SQL_H
#define SLUICE_CLI_SQL_H

#include "client/cli/cli.h"

/* Sends it to a worker and prints the result. Returns the exit status. */
int sql_remote(struct cli *c);

#endif
