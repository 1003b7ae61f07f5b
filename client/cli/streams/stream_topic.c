/* stream_topic.c: see stream_topic.h. */
#include "client/cli/streams/stream_topic.h"
#include "client/cli/printable.h"

#include <inttypes.h>
#include <string.h>
#include <strings.h>

#include "client/cli/streams/stream_compaction.h"
#include "proto/compaction.h"
#include "proto/migration.h"
#include "proto/retention.h"
#include "proto/util/str.h"

enum { KINESIS_MIN_HOURS = 24, KINESIS_MAX_HOURS = 8760, TIME_TEXT_SIZE = 32 };
enum { MINUTE_MS = 60000 };
#define SIZE_MAX_BYTES (1ull << 50)

static const char *const cleanup_names[] = {"unknown", "delete", "compact", "compact,delete"};

/* ---- options ---- */

static bool option_is(const struct cli *c, const char *name, const char *value)
{
    return cli_value(c, name) != NULL && strcmp(cli_value(c, name), value) == 0;
}

static bool parse_retention(struct cli *c, struct stream_topic_options *out)
{
    const char *text = cli_value(c, "retention");
    uint64_t n;
    if (text == NULL) {
        return true;
    }
    if (option_is(c, "retention", "forever")) {
        out->settings.retention_ms = -1;
        return true;
    }
    if (option_is(c, "retention", "-1")) {
        cli_usage(c, "--retention: write 'forever' instead of -1");
        return false;
    }
    if (cli_parse_number(text, &n) && n >= RETENTION_MIN_MS) {
        cli_usage(c, "--retention: a number without a unit means hours; did you mean '%sms'?",
                  text);
        return false;
    }
    /* A short period needs its unit, so that "7" does not delete what seven days would keep. */
    if (cli_parse_number(text, &n)) {
        bool valid = n >= KINESIS_MIN_HOURS && n <= KINESIS_MAX_HOURS;
        if (!valid) {
            cli_usage(c,
                      "--retention: expected a duration from 1m to %dd, or forever, not '%s'. Add "
                      "a unit, as in 7h for hours or 7d for days",
                      (int)(STREAM_DURATION_MAX_MS / UNITS_DAY_MS), text);
        }
        out->retention_hours = (uint32_t)n;
        return valid;
    }
    if (!cli_duration_in(c, "retention", 1, 0, RETENTION_MIN_MS, STREAM_DURATION_MAX_MS, &n)) {
        return false;
    }
    uint64_t hours = n / UNITS_HOUR_MS;
    if (n % UNITS_HOUR_MS == 0 && hours >= KINESIS_MIN_HOURS && hours <= KINESIS_MAX_HOURS) {
        out->retention_hours = (uint32_t)hours;
    } else {
        out->settings.retention_ms = (int64_t)n;
    }
    return true;
}

static bool parse_size(struct cli *c, Sluice__TopicSettings *t)
{
    enum { SIZE_MIN_BYTES = 1024 };
    if (option_is(c, "retention-size", "unlimited")) {
        t->retention_bytes = -1;
        return true;
    }
    if (option_is(c, "retention-size", "-1")) {
        cli_usage(c, "--retention-size: write 'unlimited' instead of -1");
        return false;
    }
    uint64_t bytes;
    bool valid = cli_size(c, "retention-size", 0, SIZE_MIN_BYTES, SIZE_MAX_BYTES, &bytes);
    t->retention_bytes = (int64_t)bytes;
    return valid;
}

bool stream_topic_parse_retention(struct cli *c, struct stream_topic_options *out)
{
    *out = (struct stream_topic_options){.settings = SLUICE__TOPIC_SETTINGS__INIT};
    out->settings.configs = out->list;
    return parse_retention(c, out) && parse_size(c, &out->settings);
}

void stream_topic_add_config(struct stream_topic_options *to, const struct stream_option *o,
                             uint64_t value)
{
    size_t i = to->settings.n_configs++;
    snprintf(to->values[i], sizeof to->values[i], "%" PRIu64, value);
    sluice__tag__init(&to->configs[i]);
    to->configs[i].key = (char *)(uintptr_t)o->config;
    to->configs[i].value = to->values[i];
    to->list[i] = &to->configs[i];
    to->has_compaction_options |= o->removes_records;
}

int stream_topic_confirm(const Sluice__StreamInfo *s)
{
    if (s->topic != NULL) {
        return CLI_DONE;
    }
    return cli_error("an older node ignored the retention, cleanup or distribution options, and "
                     "stream '%s' retains records for %u h. Upgrade all nodes, and then update it",
                     s->name, s->retention_hours);
}

void stream_topic_warn_unused(const struct stream_topic_options *o, const Sluice__StreamInfo *s)
{
    if (s == NULL) {
        return;
    }
    const Sluice__TopicSettings *given = &o->settings;
    const char *warning = NULL;
    if (stream_is_compacted(s)) {
        if (o->retention_hours > 0 || given->retention_ms > 0 || given->retention_bytes > 0) {
            warning = "retention has no effect while the stream has --cleanup compact";
        }
    } else if (o->has_compaction_options && !stream_compacts(s)) {
        warning = "the compaction options have no effect until the stream has --cleanup compact";
    }
    if (warning != NULL) {
        fprintf(stderr, "sluice: warning: %s\n", warning);
    }
}

bool stream_topic_may_mean_months(const struct cli *c)
{
    const char *text = cli_value(c, "retention");
    return text != NULL && strcasecmp(text + strspn(text, "0123456789 "), "m") == 0;
}

void stream_topic_note_minutes(const struct cli *c, const struct stream_topic_options *o)
{
    if (!stream_topic_may_mean_months(c)) {
        return;
    }
    const char *text = cli_value(c, "retention");
    uint64_t ms = retention_period_ms((uint64_t)o->settings.retention_ms, o->retention_hours);
    uint64_t minutes = ms / MINUTE_MS;
    fprintf(stderr,
            "sluice: note: --retention %s means %" PRIu64 " minute%s, not months; for a year, "
            "write 365d\n",
            text, minutes, minutes == 1 ? "" : "s");
}

/* ---- output ---- */

const char *stream_period_text(uint64_t ms, char text[STREAM_PERIOD_MAX])
{
    static const struct {
        const char *noun;
        uint64_t ms;
    } units[] = {{"day", UNITS_DAY_MS},
                 {"hour", UNITS_HOUR_MS},
                 {"minute", MINUTE_MS},
                 {"second", 1000},
                 {"millisecond", 1}};
    size_t i = 0;
    while (ms % units[i].ms != 0) {
        i++;
    }
    snprintf(text, STREAM_PERIOD_MAX, "for %" PRIu64 " %s%s", ms / units[i].ms, units[i].noun,
             ms == units[i].ms ? "" : "s");
    return ms < RETENTION_FOREVER_MS ? text : "forever";
}

const char *stream_retention_text(const Sluice__StreamInfo *s, char text[UNITS_TEXT_MAX])
{
    if (s->retention_ms != 0) {
        return units_format_duration(s->retention_ms, text);
    }
    snprintf(text, UNITS_TEXT_MAX, "%u h", s->retention_hours);
    return s->retention_hours == RETENTION_FOREVER_HOURS ? "forever" : text;
}

static const char *cleanup_name(const Sluice__TopicSettings *t)
{
    return cleanup_names[(size_t)t->cleanup < ARRAY_LEN(cleanup_names) ? t->cleanup : 0];
}

/* Returns true for a setting whose current value is in a field of its own. Its stored value is what
 * a Kafka client once set. */
static bool has_own_field(const Sluice__Tag *config)
{
    static const char *const names[] = {"retention.ms", "retention.bytes", "cleanup.policy",
                                        "max.message.bytes", COMPACTION_MARKER};
    return str_in_list(config->key, names, ARRAY_LEN(names)) ||
           strchr(config->key, ':') != NULL || /* the cluster's own records, such as a migration */
           strcmp(config->key, COMPACTION_TRIM_MARKER) == 0;
}

static void print_migration_progress(const Sluice__MigrationProgress *p)
{
    char lag[UNITS_TEXT_MAX], age[UNITS_TEXT_MAX];
    snprintf(lag, sizeof lag, "%" PRIu64, p->lag);
    snprintf(age, sizeof age, "%" PRIu64 " s", p->contact_age_ms / 1000);
    printf("copy        %s; lag %s; ", p->stalled ? "STALLED" : "running",
           p->lag_known ? lag : "unknown");
    if (p->stalled_partitions > 0) {
        printf("no progress in %u of the partitions; ", p->stalled_partitions);
    }
    printf(p->reported ? "last contact %s ago\n" : "no contact for %s\n", age);
}

static json_t *format_migration_progress(const Sluice__MigrationProgress *p)
{
    return json_pack("{s:b, s:o, s:I, s:o}", "stalled", p->stalled, "lag",
                     p->lag_known ? json_integer((json_int_t)p->lag) : json_null(),
                     "stalled_partitions", (json_int_t)p->stalled_partitions, "contact_age_ms",
                     p->reported ? json_integer((json_int_t)p->contact_age_ms) : json_null());
}

void stream_topic_print(const Sluice__StreamInfo *s)
{
    const Sluice__TopicSettings *t = s->topic;
    char size[UNITS_TEXT_MAX], until[STREAM_PAUSE_END_MAX];
    if (t == NULL) {
        return;
    }
    if (migration_source(s) != NULL) {
        cli_print_line("migrating   from %s; producers are refused until 'sluice migrate finish'",
                       migration_source(s));
    }
    if (s->migration_progress != NULL) {
        print_migration_progress(s->migration_progress);
    }
    if (s->by_partition || s->partitions != s->shard_count) {
        printf("partitions  %u (%u idle)\n", s->partitions, s->partitions - s->shard_count);
    }
    if (t->cleanup != SLUICE__TOPIC_SETTINGS__CLEANUP__DELETE) {
        printf("cleanup     %s\n", cleanup_name(t));
    }
    if (compaction_is_deferred(t)) {
        printf("note        not compacted, because the policy was set below feature level 15\n"
               "            to start, upgrade its readers, and run at level 15:\n"
               "            sluice stream update %s --cleanup compact,delete\n",
               s->name);
    }
    if (t->retention_bytes > 0 && t->cleanup != SLUICE__TOPIC_SETTINGS__CLEANUP__COMPACT) {
        printf("size limit  %s per partition\n",
               units_format_size((uint64_t)t->retention_bytes, size));
    }
    if (s->scaling_paused_until_ms != 0) {
        cli_print_line("scaling     paused %s because of %s",
                       stream_topic_pause_end(s->scaling_paused_until_ms, until),
                       stream_topic_pause_cause(s->scaling_pause));
    }
    if (s->scaling_pause != NULL) {
        cli_print_line("            if its readers need more shards, %s", s->scaling_pause->remedy);
    }
    const char *label = "settings";
    for (size_t i = 0; i < t->n_configs; i++) {
        if (!has_own_field(t->configs[i])) {
            cli_print_line("%-12s%s = %s", label, t->configs[i]->key, t->configs[i]->value);
            label = "";
        }
    }
}

void stream_topic_add_json(json_t *to, const Sluice__StreamInfo *s)
{
    const Sluice__TopicSettings *t = s->topic;
    uint64_t ms = retention_period_ms(s->retention_ms, s->retention_hours);
    json_object_set_new(to, "retention_ms",
                        json_integer(ms < RETENTION_FOREVER_MS ? (json_int_t)ms : -1));
    json_object_set_new(to, "partitions",
                        s->partitions > 0 ? json_integer(s->partitions) : json_null());
    if (t == NULL) {
        return;
    }
    json_t *settings = json_object();
    for (size_t i = 0; i < t->n_configs; i++) {
        if (!has_own_field(t->configs[i])) {
            json_object_set_new(settings, t->configs[i]->key, json_string(t->configs[i]->value));
        }
    }
    char until[TIME_TEXT_SIZE];
    cli_time_text(s->scaling_paused_until_ms, until);
    json_object_set_new(to, "retention_bytes", json_integer(t->retention_bytes));
    json_object_set_new(to, "cleanup", json_string(cleanup_name(t)));
    if (compaction_is_deferred(t)) {
        json_object_set_new(to, "compaction_deferred", json_true());
    }
    if (migration_source(s) != NULL) {
        json_object_set_new(to, "migrating_from", json_string(migration_source(s)));
    }
    if (s->migration_progress != NULL) {
        json_object_set_new(to, "migration_progress",
                            format_migration_progress(s->migration_progress));
    }
    json_object_set_new(to, "topic_settings", settings);
    json_object_set_new(to, "scaling_paused_until",
                        s->scaling_paused_until_ms != 0 ? json_string(until) : json_null());
    json_object_set_new(to, "scaling_pause", stream_topic_pause_json(s->scaling_pause));
}

const char *stream_topic_pause_end(uint64_t until_ms, char text[STREAM_PAUSE_END_MAX])
{
    if (until_ms / 1000 > UINT32_MAX) {
        return "indefinitely";
    }
    char time[TIME_TEXT_SIZE];
    cli_time_text(until_ms, time);
    snprintf(text, STREAM_PAUSE_END_MAX, "until %s", time);
    return text;
}

const char *stream_topic_pause_cause(const Sluice__ScalingPause *p)
{
    return p != NULL ? p->cause : "Kafka writes"; /* older nodes know no other */
}

json_t *stream_topic_pause_json(const Sluice__ScalingPause *p)
{
    return p == NULL
               ? json_null()
               : json_pack("{s:I, s:b, s:b, s:s}", "until_ms", (json_int_t)p->until_ms,
                           "keyed_writes", p->keyed_writes, "reads", p->reads, "remedy", p->remedy);
}

void stream_topic_warn_moved_keys(const Sluice__StreamUpdate *m, const Sluice__StreamInfo *s)
{
    if (s == NULL || s->scaling_pause == NULL || !s->scaling_pause->reads) {
        return;
    }
    if (m->max_shards != 0 && m->max_shards < s->shard_count) {
        fputs("warning: Kafka clients read this stream. Its merges will move keys to other "
              "partitions\n",
              stderr);
    } else if (m->warm_mibps > 0) {
        fputs(
            "warning: Kafka clients read this stream. Each shard that the warm throughput adds is "
            "a new partition, so keys will move, as in Kafka\n",
            stderr);
    }
}
