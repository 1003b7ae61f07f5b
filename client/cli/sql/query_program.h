/* query_program.h: runs sluice-query, the program that contains DuckDB, as a separate process, so
 * that the CLI need not link it. */
#ifndef SLUICE_CLI_QUERY_PROGRAM_H
#define SLUICE_CLI_QUERY_PROGRAM_H

#include "client/cli/cli.h"

/* Replaces this process with sluice-query. `arguments` is its NULL-terminated argv. Returns only on
 * failure, with the exit status, after printing an error. */
int query_program_exec(const char *const *arguments);
/* Runs sluice-query with a protobuf request on its standard input, and decodes its output into
 * *reply (release with cli_free). Returns the exit status; errors have been printed. */
int query_program_call(const char *const *arguments, const ProtobufCMessage *request,
                       const ProtobufCMessageDescriptor *reply_type, void *reply);

#endif
