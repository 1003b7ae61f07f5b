/* See copy.h. This file gives a stream the settings and partitions of its topic, and its tag. */
#include "client/cli/migrate/copy.h"

#include "client/cli/migrate/retention.h"
#include "client/cli/streams/stream_compaction.h"
#include "proto/util/array.h"
#include "proto/util/str.h"

enum { PARTITIONS_LIMIT = 10000, SAVE_MS = 600000, SAVES_PER_PERIOD = 10 };
#define FIRST_COPY_RUNNING "running"

static bool has_setting(const Sluice__TopicSettings *stored, const char *name, const char *value)
{
    size_t i = ARRAY_INDEX_OF(stored->configs, stored->n_configs, ->key, name);
    return i < stored->n_configs && strcmp(stored->configs[i]->value, value) == 0;
}

/* Lets a node validate the settings that differ. (*plan)->update is NULL if there are none. */
static int plan_settings(struct migration *m, const struct migrate_topic *t,
                         Sluice__TopicConfigReply **plan, char err[ERR_MAX])
{
    static const Sluice__TopicSettings none = SLUICE__TOPIC_SETTINGS__INIT;
    const Sluice__TopicSettings *stored = t->stream != NULL ? t->stream->topic : &none;
    json_t *wanted = t->source.settings, *value;
    Sluice__Tag *tags = xcalloc(json_object_size(wanted) + 1, sizeof *tags);
    Sluice__TopicConfig request = SLUICE__TOPIC_CONFIG__INIT;
    request.name = t->source.name;
    request.create = t->stream == NULL;
    request.set = xcalloc(json_object_size(wanted) + 1, sizeof *request.set);
    request.unset = xcalloc(stored->n_configs + 1, sizeof *request.unset);
    const char *name;
    json_object_foreach(wanted, name, value)
    {
        Sluice__Tag *tag = &tags[request.n_set];
        sluice__tag__init(tag);
        tag->key = (char *)name;
        tag->value = (char *)json_string_value(value);
        if (!has_setting(stored, name, tag->value) &&
            !migrate_matches(m->cli, "ignore-config", name)) {
            request.set[request.n_set++] = tag;
        }
    }
    for (size_t i = 0; i < stored->n_configs; i++) {
        char *key = stored->configs[i]->key;
        if (json_object_get(wanted, key) == NULL && !str_has_prefix(key, "sluice") &&
            !migrate_matches(m->cli, "ignore-config", key)) {
            request.unset[request.n_unset++] = key;
        }
    }
    int code = migrate_request(m, FRAME_TOPIC_CONFIG, &request.base, NULL, plan, err);
    if (code == SLUICE_E_INVALID) {
        err_append(err, ". To copy the topic without a setting, use --ignore-config");
    }
    free(request.unset);
    free(request.set);
    free(tags);
    return code;
}

static bool check_limits(const struct source_topic *t, char err[ERR_MAX])
{
    if (t->lost != NULL) {
        return err_fail(err, "cannot read the source: %s", t->lost);
    }
    if (t->n_partitions > PARTITIONS_LIMIT) {
        return err_fail(err, "it has more than %d partitions", PARTITIONS_LIMIT);
    }
    for (uint32_t p = 0; p < t->n_partitions; p++) {
        if (t->ranges[p].end > MIGRATION_OFFSET_MAX) {
            return err_fail(err, "partition %u has offsets above the limit of 2^43", p);
        }
    }
    return true;
}

/* Describes the stream, which need not exist yet. *plan stays NULL if no setting has changed. */
static int plan_topic(struct migration *m, struct migrate_topic *t, Sluice__TopicConfigReply **plan,
                      char err[ERR_MAX])
{
    int code = migrate_describe(m, t, err);
    bool is_new = code == SLUICE_E_NOT_FOUND && t->stream == NULL;
    if ((code != 0 && !is_new) || t->finished) {
        return code;
    }
    if (!check_limits(&t->source, err)) {
        return SLUICE_E_REFUSED;
    }
    bool unchanged = !is_new && t->copy != NULL && json_equal(t->copy->applied, t->source.settings);
    return unchanged ? 0 : plan_settings(m, t, plan, err);
}

int copy_topic_check(struct migration *m, struct migrate_topic *t, struct strbuf *inert,
                     char err[ERR_MAX])
{
    Sluice__TopicConfigReply *plan = NULL;
    int code = plan_topic(m, t, &plan, err);
    for (size_t i = 0; plan != NULL && i < plan->n_values; i++) {
        const Sluice__TopicConfigValue *v = plan->values[i];
        if (v->is_set && strcmp(v->value, v->default_value) != 0 &&
            strcasestr(v->help, "no effect") != NULL) {
            strbuf_printf(inert, "%s%s", inert->len > 0 ? ", " : "", v->name);
        }
    }
    cli_free(plan);
    return code;
}

static int create_stream(struct migration *m, struct migrate_topic *t,
                         const Sluice__StreamUpdate *settings, char err[ERR_MAX])
{
    Sluice__StreamCreate create = SLUICE__STREAM_CREATE__INIT;
    create.name = t->source.name;
    create.shards = t->source.n_partitions;
    create.by_partition = true;
    create.migration = t->source.id;
    Sluice__Tag tag = SLUICE__TAG__INIT, *tags = &tag;
    tag.key = (char *)MIGRATE_TAG_FIRST_COPY;
    tag.value = (char *)FIRST_COPY_RUNNING;
    create.tags = &tags;
    create.n_tags = 1;
    if (settings != NULL) {
        create.topic = settings->topic;
        create.record_max = settings->record_max;
    }
    int code = migrate_request(m, FRAME_STREAM_CREATE, &create.base, NULL, NULL, err);
    return code == 0 ? migrate_describe(m, t, err) : code;
}

static int add_partitions(struct migration *m, struct migrate_topic *t, char err[ERR_MAX])
{
    Sluice__StreamReshard reshard = SLUICE__STREAM_RESHARD__INIT;
    reshard.name = t->source.name;
    reshard.stream_id = t->stream->id;
    reshard.kind = SLUICE__STREAM_RESHARD__KIND__PARTITIONS;
    reshard.target = t->source.n_partitions;
    reshard.migration = true;
    int refusal = migrate_request(m, FRAME_STREAM_RESHARD, &reshard.base, NULL, NULL, err);
    int code = migrate_describe(m, t, err);
    /* Another copier may have added them. */
    return code != 0 || t->stream->partitions >= reshard.target ? code : refusal;
}

int copy_topic_sync(struct migration *m, struct migrate_topic *t, char err[ERR_MAX])
{
    Sluice__TopicConfigReply *plan = NULL;
    int code = plan_topic(m, t, &plan, err);
    if (plan != NULL && t->stream == NULL) {
        code = create_stream(m, t, plan->update, err);
    } else if (plan != NULL && plan->update != NULL) {
        plan->update->settings_version = 0; /* another copier would make the same change */
        code = migrate_request(m, FRAME_STREAM_UPDATE, &plan->update->base, NULL, NULL, err);
    }
    cli_free(plan);
    if (code != 0 || t->finished) {
        return code;
    }
    sluice_assert(t->stream != NULL && t->copy != NULL);
    json_decref(t->copy->applied);
    t->copy->applied = json_incref(t->source.settings);
    return t->stream->partitions < t->source.n_partitions ? add_partitions(m, t, err) : 0;
}

struct caught_up copy_topic_load(const struct migrate_topic *t)
{
    char *rest;
    struct caught_up saved = {strtoull(migrate_get_tag(t, MIGRATE_TAG_CAUGHT_UP), &rest, 10), 0};
    bool valid = *rest == ' ' && cli_parse_number(rest + 1, &saved.safe_ms);
    return valid ? saved : (struct caught_up){t->stream->created_ms, UINT64_MAX};
}

int copy_topic_save(struct migration *m, const struct migrate_topic *t, char err[ERR_MAX])
{
    struct caught_up all = {UINT64_MAX, UINT64_MAX}, saved = copy_topic_load(t);
    for (uint32_t p = 0; p < t->copy->n_partitions; p++) {
        all.at_ms = min_u64(all.at_ms, t->copy->partitions[p]->caught_up.at_ms);
        all.safe_ms = min_u64(all.safe_ms, t->copy->partitions[p]->caught_up.safe_ms);
    }
    if (all.safe_ms == saved.safe_ms &&
        all.at_ms <= saved.at_ms + min_u64(all.safe_ms / SAVES_PER_PERIOD, SAVE_MS)) {
        return 0;
    }
    char text[64];
    snprintf(text, sizeof text, "%" PRIu64 " %" PRIu64, all.at_ms, all.safe_ms);
    return migrate_set_tag(m, t, MIGRATE_TAG_CAUGHT_UP, text, err);
}

static bool is_first_copy(const struct migrate_topic *t)
{
    return strcmp(migrate_get_tag(t, MIGRATE_TAG_FIRST_COPY), FIRST_COPY_RUNNING) == 0;
}

/* A program that stores its own offsets is invisible, and may start once the copy has caught up. */
int copy_topic_check_unread(struct migration *m, const struct migrate_topic *t, char err[ERR_MAX])
{
    err[0] = '\0';
    return is_first_copy(t) && !stream_is_compacted(t->stream)
               ? retention_check_no_groups(m, t, err)
               : SLUICE_E_REFUSED;
}

int copy_topic_end_first_copy(struct migration *m, const struct migrate_topic *t, char err[ERR_MAX])
{
    bool ends = is_first_copy(t);
    for (uint32_t p = 0; ends && p < t->copy->n_partitions; p++) {
        ends = t->copy->partitions[p]->is_current;
    }
    return ends ? migrate_set_tag(m, t, MIGRATE_TAG_FIRST_COPY, "done", err) : 0;
}
