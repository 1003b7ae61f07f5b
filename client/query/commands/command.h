/* command.h: what sluice-query can do. Each returns the program's exit status. */
#ifndef SLUICE_QUERY_COMMAND_H
#define SLUICE_QUERY_COMMAND_H

#include <stdbool.h>

int command_parquet(int n, char **words);
int command_convert(bool unprotected);
int command_sql(int n, char **words);
int command_complete(int n, char **words);
int command_columns(int n, char **words);
int command_engine(int n, char **words);
int command_plan(bool locked);
int command_statement(bool open); /* open: for development, the process is not locked up */

#endif
