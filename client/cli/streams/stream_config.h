/* The options of `sluice stream` for Kafka's topic settings by name. A node lists and validates
 * them, with the table of its Kafka front. */
#ifndef SLUICE_CLI_STREAM_CONFIG_H
#define SLUICE_CLI_STREAM_CONFIG_H

#include "client/cli/streams/stream_topic.h"

/* clang-format off */
#define STREAM_CONFIG_OPTION \
    {"config", "NAME=VALUE", "set a Kafka topic setting; can be repeated", CLI_REPEATABLE}
/* clang-format on */

/* Validates --config and --delete-config, and merges them into `o` and *record_max. `replicas` is
 * that of `stream create`. Returns the exit status. On CLI_DONE, *plan is NULL without these
 * options. Otherwise `o` points into it, and the caller frees it with cli_free(). */
int stream_config_apply(struct cli *c, uint32_t replicas, struct stream_topic_options *o,
                        uint64_t *record_max, Sluice__TopicConfigReply **plan);
/* Prints all topic settings of the stream. Returns the exit status. */
int stream_config_print(struct cli *c, const char *stream);

#endif
