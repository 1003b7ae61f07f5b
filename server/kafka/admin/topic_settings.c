/* See topic_settings.h. */
#include "server/kafka/admin/topic_settings.h"

#include <ctype.h>
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "proto/base.h"
#include "proto/util/array.h"
#include "server/kafka/protocol/errors.h"
#include "server/settings.h"
#include "server/state/controller_entry.h"
#include "server/state/map/map_compaction.h"
#include "server/state/map/map_timestamps.h"

/* The first rows of the table. */
enum {
    RETENTION_MS,
    RETENTION_BYTES,
    CLEANUP_POLICY,
    MAX_MESSAGE_BYTES,
    STREAM_FIELDS,
    MIN_INSYNC_REPLICAS = STREAM_FIELDS,
    MIN_COMPACTION_LAG_MS,
    MAX_COMPACTION_LAG_MS,
    LEADER_THROTTLED = TOPIC_SETTINGS - 2, /* the last rows */
    FOLLOWER_THROTTLED
};

#define WHITESPACE " \t\n\v\f\r"
#define DIGITS "0123456789"
#define WEEK_MS "604800000"
#define DAY_MS "86400000"
#define NEVER "9223372036854775807"
#define NO_EFFECT "Stored, but has no effect."
#define INT_FROM(least) .type = KAFKA_CONFIG_INT, .min = (least), .max = INT32_MAX
#define INT_IN(least, most) .type = KAFKA_CONFIG_INT, .min = (least), .max = (most)
#define LONG_FROM(least) .type = KAFKA_CONFIG_LONG, .min = (least), .max = INT64_MAX
#define ONE_OF(kind, list) .type = KAFKA_CONFIG_##kind, .choices = (list)
#define FLAG ONE_OF(BOOLEAN, "true,false")

const struct topic_setting topic_settings[] = {
    {"retention.ms", "log.retention.ms", NULL, "How long records are kept; -1 is forever.",
     LONG_FROM(-1)},
    {"retention.bytes", "log.retention.bytes", "-1", "The size limit of each partition.",
     LONG_FROM(INT64_MIN)},
    {"cleanup.policy", "log.cleanup.policy", "delete",
     "With compact alone, the newest record of each key is kept, and retention does not apply.",
     ONE_OF(LIST, "compact,delete")},
    {"max.message.bytes", "message.max.bytes", NULL, "The size limit of a compressed batch.",
     INT_FROM(0)},
    {"min.insync.replicas", "min.insync.replicas", NULL,
     "With fewer replicas in sync, acks=all fails. Every write waits for a majority.", INT_FROM(1)},
    {"min.compaction.lag.ms", "log.cleaner.min.compaction.lag.ms", DAY_MS,
     "The age below which records are not compacted.", LONG_FROM(0)},
    {"max.compaction.lag.ms", "log.cleaner.max.compaction.lag.ms", WEEK_MS,
     "The age at which records are compacted at the latest.", LONG_FROM(1)},
    {"delete.retention.ms", "log.cleaner.delete.retention.ms", DAY_MS,
     "How long compaction keeps tombstones.", LONG_FROM(0)},
    {"min.cleanable.dirty.ratio", "log.cleaner.min.cleanable.ratio", "0.5",
     "The share of new bytes at which a partition is compacted.", .type = KAFKA_CONFIG_DOUBLE},
    {"compression.type", "compression.type", "producer",
     "The codec in which batches are stored and sent to every consumer.",
     ONE_OF(STRING, "producer,uncompressed,gzip,snappy,lz4,zstd")},
    {"message.timestamp.type", "log.message.timestamp.type", "CreateTime",
     "Whether records keep the producer's timestamp.", ONE_OF(STRING, "CreateTime,LogAppendTime")},
    {"message.timestamp.after.max.ms", "log.message.timestamp.after.max.ms", "3600000",
     "How far a timestamp may be in the future.", LONG_FROM(0)},
    {"message.timestamp.before.max.ms", "log.message.timestamp.before.max.ms", NEVER,
     "How far a timestamp may be in the past.", LONG_FROM(0)},
    {"message.timestamp.difference.max.ms", NULL, NEVER,
     "The default of both other limits for timestamps.", LONG_FROM(0), .hidden = true},
    {"unclean.leader.election.enable", "unclean.leader.election.enable", "false",
     "No effect: a replica that lacks acknowledged records never leads.", FLAG},

    /* These tune Kafka's storage. */
    {"compression.gzip.level", NULL, "-1", NO_EFFECT, INT_IN(1, 9), .unlimited = true},
    {"compression.lz4.level", NULL, "9", NO_EFFECT, INT_IN(1, 17)},
    {"compression.zstd.level", NULL, "3", NO_EFFECT, INT_IN(-131072, 22)},
    {"errors.deadletterqueue.group.enable", NULL, "false", NO_EFFECT, FLAG},
    {"file.delete.delay.ms", NULL, "60000", NO_EFFECT, LONG_FROM(0)},
    {"flush.messages", NULL, "1", NO_EFFECT, LONG_FROM(1)},
    {"flush.ms", NULL, "0", NO_EFFECT, LONG_FROM(0)},
    {"index.interval.bytes", NULL, "4096", NO_EFFECT, INT_FROM(0)},
    {"internal.segment.bytes", NULL, "0", NO_EFFECT, INT_FROM(INT32_MIN), .hidden = true},
    {"local.retention.bytes", NULL, "-2", NO_EFFECT, LONG_FROM(-2)},
    {"local.retention.ms", NULL, "-2", NO_EFFECT, LONG_FROM(-2)},
    {"max.decompressed.message.bytes", NULL, "2147483639", NO_EFFECT, INT_IN(1, 2147483639)},
    {"message.downconversion.enable", NULL, "true", NO_EFFECT, FLAG, .hidden = true},
    {"message.format.version", NULL, "3.0-IV1", NO_EFFECT, .type = KAFKA_CONFIG_STRING,
     .hidden = true},
    {"preallocate", NULL, "false", NO_EFFECT, FLAG},
    {"remote.copy.lag.bytes", NULL, "-1", NO_EFFECT, LONG_FROM(-1)},
    {"remote.copy.lag.ms", NULL, "0", NO_EFFECT, LONG_FROM(-1)},
    {"remote.log.copy.disable", NULL, "false", NO_EFFECT, FLAG},
    {"remote.log.delete.on.disable", NULL, "false", NO_EFFECT, FLAG},
    {"remote.storage.enable", NULL, "false", NO_EFFECT, FLAG},
    {"segment.bytes", "log.segment.bytes", "1073741824",
     "If set without a minimum lag, records can be compacted once this much follows.", INT_FROM(1)},
    {"segment.index.bytes", NULL, "10485760", NO_EFFECT, INT_FROM(1)},
    {"segment.jitter.ms", NULL, "0", NO_EFFECT, LONG_FROM(0)},
    {"segment.ms", NULL, WEEK_MS,
     "If set without a minimum lag, records can be compacted at this age.", LONG_FROM(1)},
    {"leader.replication.throttled.replicas", NULL, "", NO_EFFECT, .type = KAFKA_CONFIG_LIST},
    {"follower.replication.throttled.replicas", NULL, "", NO_EFFECT, .type = KAFKA_CONFIG_LIST},
};
_Static_assert((int)TOPIC_SETTINGS < (int)TAGS_MAX, "every setting and COMPACTION_MARKER fit");
_Static_assert(ARRAY_LEN(topic_settings) == TOPIC_SETTINGS, "TOPIC_SETTINGS counts the rows");

/* ---- parsing ---- */

static void format_integer(char out[TOPIC_VALUE_MAX], int64_t number)
{
    snprintf(out, TOPIC_VALUE_MAX, "%" PRId64, number);
}

/* Copies the next element of a comma-separated list, without surrounding whitespace. One that is
 * empty or too long becomes "?", which no setting accepts. Returns false at the list's end. */
static bool next_element(const char **list, char out[TOPIC_VALUE_MAX])
{
    const char *start = *list + strspn(*list, WHITESPACE);
    size_t len = strcspn(start, ",");
    *list = start + len + (start[len] == ',');
    while (len > 0 && strchr(WHITESPACE, start[len - 1]) != NULL) {
        len--;
    }
    bool fits = len > 0 && len < TOPIC_VALUE_MAX;
    snprintf(out, TOPIC_VALUE_MAX, "%.*s", fits ? (int)len : 1, fits ? start : "?");
    return *start != '\0';
}

static bool list_contains(const char *list, const char *wanted)
{
    char element[TOPIC_VALUE_MAX];
    while (next_element(&list, element)) {
        if (strcmp(element, wanted) == 0) {
            return true;
        }
    }
    return false;
}

/* Returns true for "*" and for PARTITION:BROKER. */
static bool is_replica(const char *text)
{
    const char *colon = text + strspn(text, DIGITS);
    return strcmp(text, "*") == 0 || (colon > text && *colon == ':' && colon[1] != '\0' &&
                                      colon[1 + strspn(colon + 1, DIGITS)] == '\0');
}

static size_t value_capacity(const struct topic_setting *setting)
{
    return setting >= &topic_settings[LEADER_THROTTLED] ? TOPIC_LIST_MAX : TOPIC_VALUE_MAX;
}

/* Appends the elements that are in neither `out` nor `except`. Returns false for an invalid one. */
static bool extend_list(const struct topic_setting *setting, const char *list, const char *except,
                        char *out)
{
    char element[TOPIC_VALUE_MAX];
    while (next_element(&list, element)) {
        if (setting->choices != NULL ? !list_contains(setting->choices, element)
                                     : !is_replica(element)) {
            return false;
        }
        size_t len = strlen(out), left = value_capacity(setting) - len;
        if (!list_contains(out, element) && !list_contains(except, element) &&
            (size_t)snprintf(out + len, left, "%s%s", len > 0 ? "," : "", element) >= left) {
            return false;
        }
    }
    return true;
}

static bool normalize_integer(const struct topic_setting *setting, char text[TOPIC_VALUE_MAX])
{
    char *end;
    errno = 0;
    int64_t number = strtoll(text, &end, 10);
    bool parsed = errno == 0 && *end == '\0';
    format_integer(text, number);
    return parsed && ((number >= setting->min && number <= setting->max) ||
                      (number == -1 && setting->unlimited));
}

static bool is_ratio(const char *text)
{
    char *end;
    double ratio = strtod(text, &end);
    return *end == '\0' && text[strspn(text, DIGITS ".eE+-")] == '\0' && ratio >= 0 && ratio <= 1;
}

static bool is_version(const char *text)
{
    return isdigit((unsigned char)text[0]) && text[strspn(text, DIGITS ".-IV")] == '\0';
}

/* Writes a value in the form in which it is stored. Returns false if it is invalid. */
static bool parse_value(const struct topic_setting *setting, const char *value, char *out)
{
    out[0] = '\0';
    if (setting->type == KAFKA_CONFIG_LIST) {
        return extend_list(setting, value, "", out);
    }
    if (strchr(value, ',') != NULL || !next_element(&value, out)) {
        return false;
    }
    for (char *c = out; setting->type == KAFKA_CONFIG_BOOLEAN && *c != '\0'; c++) {
        *c = (char)tolower((unsigned char)*c);
    }
    if (setting->choices != NULL) {
        return list_contains(setting->choices, out);
    }
    if (setting->type == KAFKA_CONFIG_STRING) {
        return is_version(out);
    }
    return setting->type == KAFKA_CONFIG_DOUBLE ? is_ratio(out) : normalize_integer(setting, out);
}

static int16_t refuse_value(const struct topic_setting *s, char err[ERR_MAX])
{
    if (s->choices != NULL) {
        err_set(err, "invalid value for %s: the supported values are %s", s->name, s->choices);
    } else if (s->type == KAFKA_CONFIG_LIST) {
        err_set(err, "invalid value for %s: it must be * or PARTITION:BROKER,... in %d bytes",
                s->name, TOPIC_LIST_MAX - 1);
    } else if (s->type == KAFKA_CONFIG_STRING) {
        err_set(err, "invalid value for %s: it must be a version such as %s", s->name, s->initial);
    } else if (s->type == KAFKA_CONFIG_DOUBLE) {
        err_set(err, "invalid value for %s: it must be from 0 to 1", s->name);
    } else {
        err_set(err, "invalid value for %s: it must be %san integer from %" PRId64 " to %" PRId64,
                s->name, s->unlimited ? "-1 or " : "", s->min, s->max);
    }
    return KAFKA_E_INVALID_CONFIG;
}

/* ---- the fields of the stream ---- */

const char *topic_value_text(const struct topic_values *v, unsigned id)
{
    return id >= LEADER_THROTTLED ? v->throttled[id - LEADER_THROTTLED] : v->of[id].text;
}

static char *value_buffer(struct topic_values *v, unsigned id)
{
    return (char *)topic_value_text(v, id);
}

/* Kafka keeps all records of a topic whose list of cleanup policies is empty. */
static bool has_no_cleanup(const struct topic_values *v)
{
    return v->of[CLEANUP_POLICY].text[0] == '\0';
}

/* Returns a valid value as the number that a controller request would carry. */
static int64_t value_number(const struct topic_values *v, unsigned id)
{
    const char *text = v->of[id].text;
    int64_t number = strtoll(text, NULL, 10);
    bool unlimited = number < 0 || has_no_cleanup(v);
    switch (id) {
    case CLEANUP_POLICY:
        return !list_contains(text, "compact") ? SLUICE__TOPIC_SETTINGS__CLEANUP__DELETE
               : list_contains(text, "delete") ? SLUICE__TOPIC_SETTINGS__CLEANUP__COMPACT_DELETE
                                               : SLUICE__TOPIC_SETTINGS__CLEANUP__COMPACT;
    case RETENTION_MS:
        return unlimited || number >= (int64_t)RETENTION_FOREVER_MS
                   ? -1
                   : (int64_t)max_u64((uint64_t)number, RETENTION_MIN_MS);
    case RETENTION_BYTES:
        return unlimited ? -1 : (int64_t)max_u64((uint64_t)number, 1);
    case MAX_MESSAGE_BYTES:
        return (int64_t)min_u64(max_u64((uint64_t)number, 1), RECORD_MAX_MOST);
    default:
        return number;
    }
}

static void load_stream_fields(struct topic_values *v, const struct stream_settings *s)
{
    static const char *const policies[] = {[CLEANUP_DELETE] = "delete",
                                           [CLEANUP_COMPACT] = "compact",
                                           [CLEANUP_COMPACT_DELETE] = "compact,delete"};
    struct topic_values actual = {0};
    uint64_t ms = retention_period_ms(s->retention_ms, s->retention_hours);
    format_integer(actual.of[RETENTION_MS].text, ms < RETENTION_FOREVER_MS ? (int64_t)ms : -1);
    format_integer(actual.of[RETENTION_BYTES].text,
                   s->retention_bytes != 0 ? (int64_t)s->retention_bytes : -1);
    snprintf(actual.of[CLEANUP_POLICY].text, TOPIC_VALUE_MAX, "%s", policies[s->cleanup]);
    format_integer(actual.of[MAX_MESSAGE_BYTES].text, s->record_max);
    if (has_no_cleanup(v) &&
        (s->cleanup != CLEANUP_DELETE || value_number(&actual, RETENTION_MS) != -1 ||
         value_number(&actual, RETENTION_BYTES) != -1)) {
        v->of[CLEANUP_POLICY] = actual.of[CLEANUP_POLICY];
        v->of[CLEANUP_POLICY].is_set = true;
    }
    v->had_no_cleanup = has_no_cleanup(v);
    for (unsigned id = 0; id < STREAM_FIELDS; id++) {
        if (value_number(&actual, id) != value_number(v, id)) {
            v->of[id] = actual.of[id];
            v->of[id].is_set = true;
        }
    }
}

/* ---- the values of one topic ---- */

static uint32_t majority_of(const struct topic_values *v)
{
    return v->replicas / 2 + 1;
}

static void set_default(struct topic_values *v, unsigned id)
{
    struct topic_value *value = &v->of[id];
    value->is_set = false;
    if (topic_settings[id].initial != NULL) {
        snprintf(value_buffer(v, id), TOPIC_VALUE_MAX, "%s", topic_settings[id].initial);
    } else if (id == RETENTION_MS) {
        format_integer(value->text, v->default_retention_ms != 0 ? v->default_retention_ms : -1);
    } else {
        format_integer(value->text,
                       id == MAX_MESSAGE_BYTES ? v->default_record_max : majority_of(v));
    }
}

void topic_values_reset(struct topic_values *v)
{
    for (unsigned id = 0; id < TOPIC_SETTINGS; id++) {
        v->of[id].changed = v->of[id].is_set;
        set_default(v, id);
    }
}

void topic_values_init(struct topic_values *v, const struct settings *node, uint32_t replicas)
{
    *v = (struct topic_values){.replicas = replicas,
                               .default_record_max = (uint32_t)node->record_max,
                               .default_retention_ms = (int64_t)node->kafka_retention_ms};
    topic_values_reset(v);
}

static void inherit_limit(struct topic_values *v, const char *name, int64_t ms)
{
    if (ms >= 0) {
        format_integer(v->of[ARRAY_INDEX_OF(topic_settings, TOPIC_SETTINGS, .name, name)].text, ms);
    }
}

void topic_values_load(struct topic_values *v, const struct settings *node,
                       const struct map_stream *s)
{
    topic_values_init(v, node, s->replicas);
    /* The default of each lag depends on the other one. */
    const struct compaction_settings lags = map_compaction_settings(s);
    format_integer(v->of[MIN_COMPACTION_LAG_MS].text, (int64_t)min_u64(lags.min_lag_ms, INT64_MAX));
    format_integer(v->of[MAX_COMPACTION_LAG_MS].text, (int64_t)min_u64(lags.max_lag_ms, INT64_MAX));
    inherit_limit(v, "message.timestamp.before.max.ms", map_timestamp_before_ms(s));
    inherit_limit(v, "message.timestamp.after.max.ms", map_timestamp_after_ms(s));
    for (unsigned id = 0; id < TOPIC_SETTINGS; id++) {
        const char *stored = map_stream_config(s, topic_settings[id].name);
        char text[TOPIC_LIST_MAX];
        /* A native client can store any string. */
        if (stored != NULL && parse_value(&topic_settings[id], stored, text)) {
            memcpy(value_buffer(v, id), text, strlen(text) + 1);
            v->of[id].is_set = true;
        }
    }
    load_stream_fields(v, &s->settings);
}

static bool apply_operation(const struct topic_setting *setting, int operation, const char *value,
                            char *text)
{
    if (operation == TOPIC_SET) {
        return parse_value(setting, value, text);
    }
    if (operation == TOPIC_APPEND) {
        return extend_list(setting, value, "", text);
    }
    char before[TOPIC_LIST_MAX];
    memcpy(before, text, strlen(text) + 1);
    text[0] = '\0';
    return extend_list(setting, before, value, text);
}

int16_t topic_values_change(struct topic_values *v, int operation, const char *name,
                            const char *value, char err[ERR_MAX])
{
    unsigned id = (unsigned)ARRAY_INDEX_OF(topic_settings, TOPIC_SETTINGS, .name, name);
    if (id == TOPIC_SETTINGS) {
        /* Cutting a long name could leave invalid UTF-8. */
        err_set(err, "unknown topic setting: %s", strlen(name) <= NAME_MAX_LEN ? name : "...");
        return KAFKA_E_INVALID_CONFIG;
    }
    const struct topic_setting *setting = &topic_settings[id];
    if (v->of[id].named || operation < TOPIC_SET || operation > TOPIC_SUBTRACT) {
        err_set(err, "the request must have exactly one known operation for %s", name);
        return KAFKA_E_INVALID_REQUEST;
    }
    v->of[id].named = v->of[id].changed = true;
    if (operation == TOPIC_DELETE) {
        set_default(v, id);
        return 0;
    }
    if (operation != TOPIC_SET && setting->type != KAFKA_CONFIG_LIST) {
        err_set(err, "cannot append to or subtract from %s, which is not a list", name);
        return KAFKA_E_INVALID_CONFIG;
    }
    /* The length limits the work of comparing the elements of lists. */
    if (value == NULL || strlen(value) >= 2 * TOPIC_LIST_MAX ||
        !apply_operation(setting, operation, value, value_buffer(v, id))) {
        return refuse_value(setting, err);
    }
    v->of[id].is_set = true;
    return 0;
}

static bool value_differs(const struct topic_values *a, const struct topic_values *b, unsigned id)
{
    return a->of[id].is_set != b->of[id].is_set ||
           (a->of[id].is_set && strcmp(topic_value_text(a, id), topic_value_text(b, id)) != 0);
}

void topic_values_skip_repeated_policy(struct topic_values *v, const struct topic_values *before)
{
    for (unsigned id = 0; id < TOPIC_SETTINGS; id++) {
        if (value_differs(v, before, id) && !value_differs(v, before, CLEANUP_POLICY)) {
            v->of[CLEANUP_POLICY].changed = false;
        }
    }
}

int16_t topic_values_check(const struct topic_values *v, char err[ERR_MAX])
{
    if (v->of[MIN_COMPACTION_LAG_MS].is_set && v->of[MAX_COMPACTION_LAG_MS].is_set &&
        value_number(v, MIN_COMPACTION_LAG_MS) > value_number(v, MAX_COMPACTION_LAG_MS)) {
        err_set(err, "min.compaction.lag.ms must not exceed max.compaction.lag.ms");
        return KAFKA_E_INVALID_CONFIG;
    }
    return 0;
}

static bool is_changed(const struct topic_values *v, unsigned id)
{
    bool is_retention = id == RETENTION_MS || id == RETENTION_BYTES;
    return v->of[id].changed || (is_retention && has_no_cleanup(v) != v->had_no_cleanup);
}

static int64_t number_if_changed(const struct topic_values *v, unsigned id)
{
    return is_changed(v, id) ? value_number(v, id) : 0;
}

void topic_values_encode(const struct topic_values *v, bool is_new, struct topic_changes *out)
{
    Sluice__TopicSettings *m = &out->topic;
    sluice__topic_settings__init(m);
    m->retention_ms = is_new ? value_number(v, RETENTION_MS) : number_if_changed(v, RETENTION_MS);
    m->retention_bytes = number_if_changed(v, RETENTION_BYTES);
    m->cleanup = (Sluice__TopicSettings__Cleanup)number_if_changed(v, CLEANUP_POLICY);
    out->record_max = (uint32_t)number_if_changed(v, MAX_MESSAGE_BYTES);
    m->configs = out->configs;
    m->unset = out->unset;
    for (unsigned id = 0; id < TOPIC_SETTINGS; id++) {
        Sluice__Tag *tag = &out->tags[id];
        sluice__tag__init(tag);
        tag->key = (char *)topic_settings[id].name;
        tag->value = (char *)topic_value_text(v, id);
        if (is_changed(v, id) && v->of[id].is_set) {
            m->configs[m->n_configs++] = tag;
        } else if (is_changed(v, id)) {
            m->unset[m->n_unset++] = tag->key;
        }
    }
}

void topic_values_to_update(const struct topic_values *v, const struct map_stream *s,
                            struct topic_changes *changes, Sluice__StreamUpdate *out)
{
    topic_values_encode(v, false, changes);
    sluice__stream_update__init(out);
    out->topic = &changes->topic;
    out->record_max = changes->record_max;
    if (s == NULL) {
        return;
    }
    const struct stream_settings *current = &s->settings;
    out->account = (char *)s->account;
    out->name = (char *)s->name;
    out->stream_id = (ProtobufCBinaryData){sizeof s->id, (uint8_t *)s->id};
    out->settings_version = current->version;
    if (out->topic->retention_ms != 0) {
        /* With a direction, the caller needs only the permission for that direction. */
        bool shorter = out->topic->retention_ms > 0 &&
                       (uint64_t)out->topic->retention_ms <
                           retention_period_ms(current->retention_ms, current->retention_hours);
        out->retention =
            shorter ? SLUICE__STREAM_UPDATE__RETENTION__DOWN : SLUICE__STREAM_UPDATE__RETENTION__UP;
    }
}
