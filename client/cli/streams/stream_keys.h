/* sluice stream encrypt --status: which of a stream's data may still need a previous key. */
#ifndef SLUICE_CLI_STREAM_KEYS_H
#define SLUICE_CLI_STREAM_KEYS_H

#include "client/cli/cli.h"

/* Lists the stream, its compacted copy and the queries that read it. Returns the exit status. */
int stream_keys_print(struct cli *c, const char *stream);

#endif
