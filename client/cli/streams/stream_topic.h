/* stream_topic.h: the options and output of `sluice stream` for retention, compaction and Kafka's
 * partitions. */
#ifndef SLUICE_CLI_STREAM_TOPIC_H
#define SLUICE_CLI_STREAM_TOPIC_H

#include "client/cli/cli.h"

/* clang-format off */
/* The options that `create` and `update` share. */
#define STREAM_TOPIC_OPTIONS \
    {"retention-size", "SIZE|unlimited", \
     "delete the oldest records of each partition above this size (initially unlimited)"}, \
    {"cleanup", "delete|compact|compact,delete", \
     "delete (initially): records expire; compact: only the newest record of each key is kept, " \
     "without expiry; compact,delete: both"}, \
    {"min-compaction-lag", "DURATION", "how long a record is exempt from compaction"}, \
    {"max-compaction-lag", "DURATION", "how long a record can wait for compaction"}, \
    {"tombstone-retention", "DURATION", "how long compaction keeps a key's null value"}
/* clang-format on */

enum { STREAM_TOPIC_CONFIGS = 3 };
struct stream_topic_options {
    /* Set for a retention that Kinesis allows, because nodes of every version accept that. */
    uint32_t retention_hours;
    bool has_compaction_options;
    Sluice__TopicSettings *topic; /* NULL if no option needs it; points into this struct */
    Sluice__TopicSettings settings;
    Sluice__Tag configs[STREAM_TOPIC_CONFIGS], *list[STREAM_TOPIC_CONFIGS];
    char values[STREAM_TOPIC_CONFIGS][UNITS_TEXT_MAX];
};

/* Parses --retention and STREAM_TOPIC_OPTIONS. Returns false after printing a usage error. */
bool stream_topic_parse(struct cli *c, struct stream_topic_options *out);
/* Returns CLI_DONE if a reply's stream is from a cluster with topic settings. Otherwise it prints
 * an error, because an older node ignores them. */
int stream_topic_confirm(const Sluice__StreamInfo *s);
/* Warns about options that were stored, but have no effect with the stream's cleanup policy. */
void stream_topic_warn_unused(const struct stream_topic_options *o, const Sluice__StreamInfo *s);

/* Explains a retention in minutes, which users mistake for months. */
void stream_topic_note_minutes(const struct cli *c, const struct stream_topic_options *o);

enum { STREAM_PERIOD_MAX = 48 };
/* Returns a retention period in words: "for 12 minutes", "for 7 days" or "forever". */
const char *stream_period_text(uint64_t ms, char text[STREAM_PERIOD_MAX]);
/* Returns the retention in effect: "48 h", "90m" or "forever". */
const char *stream_retention_text(const Sluice__StreamInfo *s, char text[UNITS_TEXT_MAX]);
void stream_topic_print(const Sluice__StreamInfo *s);
void stream_topic_add_json(json_t *to, const Sluice__StreamInfo *s);

#endif
