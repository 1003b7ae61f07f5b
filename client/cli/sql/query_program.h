/* query_program.h: sluice-query, the program that has DuckDB. Nothing here is linked with it, so it is asked as a process. */
#ifndef SLUICE_CLI_QUERY_PROGRAM_H
#define SLUICE_CLI_QUERY_PROGRAM_H

#include "client/cli/cli.h"

/* arguments: "sluice-query", its command and more, ended by NULL. Returns only if it cannot run, as was said. */
int query_program_become(const char *const *arguments);
/* Gives it a message, and takes another one (cli_free). The exit status; what is wrong was said. */
int query_program_ask(const char *const *arguments, const ProtobufCMessage *question,
                      const ProtobufCMessageDescriptor *answers, void *answer);

#endif
