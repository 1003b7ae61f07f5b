/* stream_options.c: see stream_options.h. */
#include "proto/stream_options.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "proto/base.h"
#include "proto/feature_levels.h"
#include "proto/jobs/field.h"

enum { SHARDS_MAX = 10000, METRICS_ALL = 0x7f };

#define CHOICE(...) \
    .type = STREAM_OPTION_CHOICE, .choices = {__VA_ARGS__}, \
    .max = ARRAY_LEN(((const char *[]){__VA_ARGS__}))
#define COMPACTION_TIME(key, least) \
    .type = STREAM_OPTION_DURATION, .config = (key), .min = (least), .max = INT64_MAX, \
    .level = FEATURE_LEVEL_KAFKA, .removes_records = true

/* clang-format off */
static const struct stream_option options[] = {
    {"limits", "kinesis|off", "write limits per shard: 1 MiB/s and 1,000 records/s, or none",
     "the cluster's limits setting", CHOICE("kinesis", "off"), .field = "limits",
     .after_creation = true, .permission = "sluice:UpdateStreamLimits"},
    {"record-max", "SIZE", "maximum size of a record and its key, 1MiB to 10MiB",
     "the cluster's record-max setting", .type = STREAM_OPTION_SIZE, .min = 1 << 20,
     .max = 10 << 20, .field = "record_max", .level = FEATURE_LEVEL_STREAM_SETTINGS,
     .permission = "kinesis:UpdateMaxRecordSize"},
    {"mode", "provisioned|on-demand",
     "provisioned: you choose the number of shards; on-demand: the cluster splits and merges them",
     "provisioned; an on-demand stream starts with 4 shards", CHOICE("provisioned", "on-demand"),
     .field = "mode", .level = FEATURE_LEVEL_STREAM_SETTINGS,
     .permission = "kinesis:UpdateStreamMode"},
    {"max-shards", "N", "maximum number of open shards in on-demand mode; 0 means no maximum", "0",
     .max = SHARDS_MAX, .field = "max_shards", .given = "set_max_shards", .on_demand_only = true,
     .after_creation = true, .level = FEATURE_LEVEL_SCALING_LIMITS,
     .permission = "kinesis:UpdateStreamMode", .label = "max shards", .unit = "in on-demand mode",
     .title = "Maximum open shards"},
    {"kafka-splits", "on-request|automatic",
     "whether an on-demand stream adds partitions by itself while Kafka clients read it; that "
     "moves keys, and their consumers can skip records",
     "on-request", CHOICE("on-request", "automatic"), .field = "kafka_splits",
     .on_demand_only = true, .after_creation = true, .level = FEATURE_LEVEL_KAFKA_READS,
     .permission = "kinesis:UpdateStreamMode", .label = "splits", .unit = "under Kafka readers"},
    {"reset-peak", NULL, "forget the peak load of the last 30 days, so that idle shards merge",
     .type = STREAM_OPTION_SWITCH, .max = 1, .field = "reset_peak",
     .level = FEATURE_LEVEL_SCALING_LIMITS, .permission = "kinesis:UpdateStreamMode",
     .label = "reset peak"},
    {.max = METRICS_ALL, .field = "metrics_on", .level = FEATURE_LEVEL_STREAM_SETTINGS,
     .permission = "kinesis:EnableEnhancedMonitoring"},
    {.max = METRICS_ALL, .field = "metrics_off", .level = FEATURE_LEVEL_STREAM_SETTINGS,
     .permission = "kinesis:DisableEnhancedMonitoring"},
    {"warm", "N",
     "on-demand only: throughput in MiB/s that the stream can accept regardless of its recent "
     "load; 0 turns this off",
     "0", .max = SHARDS_MAX, .field = "warm_mibps", .given = "warm", .on_demand_only = true,
     .level = FEATURE_LEVEL_STREAM_SETTINGS, .permission = "kinesis:UpdateStreamWarmThroughput",
     .label = "warm", .unit = "MiB/s", .title = "Warm throughput in MiB/s"},
    {"distribution", "auto|keys|kafka",
     "keys: the partition key selects the shard; auto (on-demand only): new records are spread "
     "evenly over the shards; kafka (provisioned only): the key selects the shard as in Kafka's "
     "Java client",
     "keys", CHOICE("keys", "auto", "kafka"), .field = "distribution",
     .level = FEATURE_LEVEL_SCALING,
     .permission = "kinesis:UpdateStreamRecordDistributionStrategy"},
    {"retention", "DURATION", "how long records are retained, 1m (one minute) to forever", "24h",
     .type = STREAM_OPTION_RETENTION},
    {.max = SLUICE__STREAM_UPDATE__RETENTION__DOWN, .field = "retention", /* its direction */
     .level = FEATURE_LEVEL_STREAM_SETTINGS},
    {"retention-size", "SIZE|unlimited",
     "delete the oldest records of each partition above this size", "unlimited",
     .type = STREAM_OPTION_RETENTION},
    {"cleanup", "delete|compact|compact,delete",
     "delete: records expire; compact: only the newest record of each key is kept, without expiry; "
     "compact,delete: both",
     "delete", CHOICE("delete", "compact", "compact,delete"), .field = "topic.cleanup",
     .level = FEATURE_LEVEL_KAFKA},
    {"min-compaction-lag", "DURATION", "how long a record is exempt from compaction", "",
     COMPACTION_TIME("min.compaction.lag.ms", 0)},
    {"max-compaction-lag", "DURATION", "how long a record can wait for compaction", "",
     COMPACTION_TIME("max.compaction.lag.ms", 1)},
    {"tombstone-retention", "DURATION", "how long compaction keeps a key's null value", "",
     COMPACTION_TIME("delete.retention.ms", 0)},
};
/* clang-format on */
_Static_assert(ARRAY_LEN(options) <= STREAM_OPTIONS_MAX, "callers have space for every option");

const struct stream_option *stream_option_at(size_t i)
{
    return i < ARRAY_LEN(options) ? &options[i] : NULL;
}

const struct stream_option *stream_option_find_config(const char *key)
{
    for (const struct stream_option *o = options; o < options + ARRAY_LEN(options); o++) {
        if (o->config != NULL && strcmp(o->config, key) == 0) {
            return o;
        }
    }
    return NULL;
}

static bool get_config(const Sluice__TopicSettings *t, const char *key, uint64_t *value)
{
    bool found = false;
    *value = 0;
    for (size_t i = 0; t != NULL && i < t->n_configs; i++) { /* the last one is stored */
        if (strcmp(t->configs[i]->key, key) == 0) {
            found = true;
            const char *text = t->configs[i]->value;
            bool is_number = text[0] != '\0' && text[strspn(text, "0123456789")] == '\0';
            *value = is_number ? strtoull(text, NULL, 10) : UINT64_MAX;
        }
    }
    return found;
}

static uint64_t get_field(const ProtobufCMessage *m, const char *path)
{
    return path != NULL ? job_field_get_number(job_field_find(m, path)) : 0;
}

bool stream_option_get(const struct stream_option *o, const Sluice__StreamUpdate *m,
                       uint64_t *value)
{
    if (o->config != NULL) {
        return get_config(m->topic, o->config, value);
    }
    *value = get_field(&m->base, o->field);
    return (o->given != NULL ? get_field(&m->base, o->given) : *value) != 0;
}

void stream_option_set(const struct stream_option *o, Sluice__StreamUpdate *m, uint64_t value)
{
    job_field_set_number(job_field_find(&m->base, o->field), value);
    if (o->given != NULL) {
        job_field_set_number(job_field_find(&m->base, o->given), true);
    }
}

uint64_t stream_option_of(const struct stream_option *o, const Sluice__StreamInfo *s)
{
    uint64_t value = 0;
    if (o->config != NULL) {
        get_config(s->topic, o->config, &value);
    } else if (o->unit != NULL) {
        value = get_field(&s->base, o->field);
    }
    return value;
}

const char *stream_option_format(const struct stream_option *o, uint64_t value,
                                 char text[STREAM_OPTION_TEXT_MAX])
{
    if (o->type == STREAM_OPTION_CHOICE && value >= 1 && value <= o->max) {
        return o->choices[value - 1];
    }
    snprintf(text, STREAM_OPTION_TEXT_MAX, "%" PRIu64, value);
    return text;
}

bool stream_options_check(const Sluice__StreamUpdate *m, unsigned *level, char err[ERR_MAX])
{
    for (const struct stream_option *o = options; o < options + ARRAY_LEN(options); o++) {
        uint64_t value;
        if (stream_option_get(o, m, &value)) {
            *level = (unsigned)max_u64(*level, o->level);
        }
        if (value > o->max) {
            return err_fail(err, "%s must be a number of at most %" PRIu64,
                            o->config != NULL ? o->config : o->field, o->max);
        }
    }
    return true;
}

const struct stream_option *stream_options_find_newer(const Sluice__StreamInfo *s, unsigned level)
{
    for (const struct stream_option *o = options; o < options + ARRAY_LEN(options); o++) {
        if (o->level > level && stream_option_of(o, s) != 0) {
            return o;
        }
    }
    return NULL;
}
