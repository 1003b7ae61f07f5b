/* command.h: the subcommands of sluice-query. Each returns the program's exit status. */
#ifndef SLUICE_QUERY_COMMAND_H
#define SLUICE_QUERY_COMMAND_H

#include <stdbool.h>

int command_parquet(int n, char **args);
int command_convert(bool unprotected);
int command_sql(int n, char **args);
int command_complete(int n, char **args);
int command_columns(int n, char **args);
int command_engine(int n, char **args);
int command_plan(bool locked);
int command_statement(bool unprotected); /* unprotected: run without the sandbox, for development */

#endif
