/* `sluice stream describe --partitions`: Kafka's partitions with their shards and offsets. */
#ifndef SLUICE_CLI_STREAM_PARTITIONS_H
#define SLUICE_CLI_STREAM_PARTITIONS_H

#include "client/cli/cli.h"

/* Prints a row for each shard of each partition. Returns the exit status. */
int stream_partitions_print(struct cli *c, const char *stream);

#endif
