/* Translates the position of a record in a shard into Kafka's partition and offset, for the option
 * --kafka-offsets. All functions may be called from any thread. */
#ifndef SLUICE_CLI_KAFKA_OFFSETS_H
#define SLUICE_CLI_KAFKA_OFFSETS_H

#include "client/cli/cli.h"

/* clang-format off */
#define KAFKA_OFFSETS_OPTION \
    {"kafka-offsets", NULL, \
     "show Kafka's partition and offset: before the data as PARTITION:OFFSET and a tab, or in " \
     "JSON as partition and kafka_offset"}
/* clang-format on */

/* A record's Kafka offset is the base of its shard plus its own offset. */
struct kafka_base {
    uint32_t partition;
    uint64_t offset;
};

/* Identifies a shard, also across a deletion or a restore of its stream. */
struct kafka_base_key {
    const char *stream;
    uint32_t shard;
    uint64_t created_s;
};

struct kafka_bases;

/* Returns NULL unless the command has --kafka-offsets. */
struct kafka_bases *kafka_offsets_open(const struct cli *c);
/* For a command that prints the records of stream `s`. JSON output has the position without the
 * option if the stream has Kafka's distribution. Returns NULL if the output has none. */
struct kafka_bases *kafka_offsets_open_stream(const struct cli *c, const Sluice__StreamInfo *s,
                                              bool json);
/* NULL is allowed. */
void kafka_offsets_close(struct kafka_bases *k);
/* Finds a shard's base. For a shard that it has not seen, it blocks while it describes the stream
 * on a connection of its own. Returns false after printing an error. */
bool kafka_offsets_find(struct kafka_bases *k, const struct kafka_base_key *id,
                        struct kafka_base *out);
/* Prints where `sluice put` has stored a line of its input. Returns like kafka_offsets_find(). */
bool kafka_offsets_print_result(struct kafka_bases *k, uint64_t line,
                                const struct sluice_put_result *r);

/* Returns true if the stream has partitions. Otherwise it prints an error. */
bool kafka_offsets_exist(const Sluice__StreamInfo *s);

enum { KAFKA_POSITION_TEXT_MAX = 40 };
/* Returns "PARTITION:OFFSET" for the record at this offset of its shard. */
const char *kafka_position_text(const struct kafka_base *base, uint64_t offset,
                                char text[KAFKA_POSITION_TEXT_MAX]);
/* Sets the members "partition" and "kafka_offset". */
void kafka_position_add_json(json_t *to, const struct kafka_base *base, uint64_t offset);

#endif
