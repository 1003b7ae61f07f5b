/* stream_topic.h: the options and output of `sluice stream` for retention, compaction and Kafka's
 * partitions. */
#ifndef SLUICE_CLI_STREAM_TOPIC_H
#define SLUICE_CLI_STREAM_TOPIC_H

#include "client/cli/cli.h"
#include "proto/stream_options.h"

#define STREAM_DURATION_MAX_MS (36500 * (uint64_t)UNITS_DAY_MS)

struct stream_topic_options {
    /* Set for a retention that Kinesis allows, because nodes of every version accept that. */
    uint32_t retention_hours;
    bool has_compaction_options;
    Sluice__TopicSettings *topic; /* NULL if no option needs it; points into this struct */
    Sluice__TopicSettings settings;
    Sluice__Tag configs[STREAM_OPTIONS_MAX], *list[STREAM_OPTIONS_MAX];
    char values[STREAM_OPTIONS_MAX][UNITS_TEXT_MAX];
};

/* Initializes `out` from --retention and --retention-size. Returns false after printing a usage
 * error. */
bool stream_topic_parse_retention(struct cli *c, struct stream_topic_options *out);
void stream_topic_add_config(struct stream_topic_options *to, const struct stream_option *o,
                             uint64_t value);
/* Returns CLI_DONE if a reply's stream is from a cluster with topic settings. Otherwise it prints
 * an error, because an older node ignores them. */
int stream_topic_confirm(const Sluice__StreamInfo *s);
/* Warns about options that were stored, but have no effect with the stream's cleanup policy. */
void stream_topic_warn_unused(const struct stream_topic_options *o, const Sluice__StreamInfo *s);

/* Explains a retention in minutes, which users mistake for months. */
void stream_topic_note_minutes(const struct cli *c, const struct stream_topic_options *o);
/* Returns true if --retention has the unit "m". */
bool stream_topic_may_mean_months(const struct cli *c);

enum { STREAM_PERIOD_MAX = 48 };
/* Returns a retention period in words: "for 12 minutes", "for 7 days" or "forever". */
const char *stream_period_text(uint64_t ms, char text[STREAM_PERIOD_MAX]);
/* Returns the retention in effect: "48 h", "90m" or "forever". */
const char *stream_retention_text(const Sluice__StreamInfo *s, char text[UNITS_TEXT_MAX]);
void stream_topic_print(const Sluice__StreamInfo *s);
void stream_topic_add_json(json_t *to, const Sluice__StreamInfo *s);

enum { STREAM_PAUSE_END_MAX = 48 };
/* Returns "until TIME" in `text`, or "indefinitely" for a pause without an end. */
const char *stream_topic_pause_end(uint64_t until_ms, char text[STREAM_PAUSE_END_MAX]);
/* These two take the pause of a stream's scaling, or NULL. */
const char *stream_topic_pause_cause(const Sluice__ScalingPause *p);
json_t *stream_topic_pause_json(const Sluice__ScalingPause *p);
/* Warns if an update, which has resulted in `s`, can move keys under Kafka's readers. */
void stream_topic_warn_moved_keys(const Sluice__StreamUpdate *m, const Sluice__StreamInfo *s);

#endif
