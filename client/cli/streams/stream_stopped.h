/* stream_stopped.h: finds the shards of a stream that have no leader. The backup lacks their latest
 * records, which their remaining replicas may still have. */
#ifndef SLUICE_CLI_STREAM_STOPPED_H
#define SLUICE_CLI_STREAM_STOPPED_H

#include "client/cli/cli.h"

struct stopped_shards {
    unsigned count;
    unsigned with_copy; /* those with a replica on a node that is not known to be down */
};

/* Waits for elections to end. Finds no shards if the stream cannot be described. */
struct stopped_shards stream_find_stopped(struct cli *c, const char *stream);
/* Returns CLI_DONE if the command has --force, or the deletion discards no surviving copy.
 * Otherwise it prints an error and returns the exit status. */
int stream_stopped_check_deletion(const struct cli *c, const char *stream,
                                  struct stopped_shards found);

#endif
