/* See source.h. This file queries topics, offsets, groups and ACLs. */
#include "client/cli/migrate/source.h"

#include <ctype.h>

#include "proto/kafka_acl.h"
#include "proto/util/array.h"
#include "proto/util/str.h"

static bool fail_query(struct kafka_source *s, const char *what, const char *reason,
                       char err[ERR_MAX])
{
    s->rd.poll(s->admin, 0);
    return err_fail(err, "cannot query the %s's %s: %s%s%s", s->role, what, reason,
                    s->last_error[0] != '\0' ? "; last connection error: " : "", s->last_error);
}

/* Waits for the result of the request in flight. Returns its event, or NULL. */
static void *await_result(struct kafka_source *s, const char *what, char err[ERR_MAX])
{
    void *event = NULL;
    while (event == NULL) { /* the request has a timeout */
        event = s->rd.queue_poll(s->results, SOURCE_TIMEOUT_MS);
    }
    s->rd.poll(s->admin, 0);
    if (s->rd.event_error(event) != 0) {
        fail_query(s, what, s->rd.event_error_string(event), err);
        s->rd.event_destroy(event);
        return NULL;
    }
    return event;
}

/* ---- topics ---- */

json_t *source_list_topics(struct kafka_source *s, char err[ERR_MAX])
{
    struct rd_metadata *metadata;
    int code = s->rd.metadata(s->admin, true, NULL, &metadata, SOURCE_TIMEOUT_MS);
    if (code != 0) {
        fail_query(s, "topics", s->rd.err2str(code), err);
        return NULL;
    }
    json_t *names = json_array();
    for (int i = 0; i < metadata->n_topics; i++) {
        json_array_append_new(names, json_string(metadata->topics[i].name));
    }
    s->rd.metadata_destroy(metadata);
    return names;
}

/* Handles the error code of one topic. Returns false if the whole query must be repeated. */
static bool handle_topic_error(struct kafka_source *s, struct source_topic *t, int code,
                               char err[ERR_MAX])
{
    if (code == RD_E_UNKNOWN_TOPIC) {
        t->lost = "the topic was deleted";
    } else if (code == RD_E_TOPIC_AUTHORIZATION) {
        t->lost = "the Kafka user needs the ACLs Read and DescribeConfigs for it";
    } else {
        return fail_query(s, "topics", s->rd.err2str(code), err);
    }
    return true;
}

static void apply_description(struct kafka_source *s, struct source_topic *t, void *description)
{
    char id[sizeof t->id];
    snprintf(id, sizeof id, "%s/%.32s", s->cluster_id,
             s->rd.Uuid_base64str(s->rd.TopicDescription_topic_id(description)));
    for (char *p = id; *p != '\0'; p++) { /* it must be a valid tag */
        if (!isalnum((unsigned char)*p) && strchr("/+-", *p) == NULL) {
            *p = '_';
        }
    }
    if (t->id[0] != '\0' && strcmp(t->id, id) != 0) {
        t->lost = "the topic was deleted and created again";
        return;
    }
    memcpy(t->id, id, sizeof id);
    t->lost = NULL;
    size_t n;
    void **partitions = s->rd.TopicDescription_partitions(description, &n);
    if (n > t->n_partitions) {
        t->ranges = xrealloc(t->ranges, n * sizeof *t->ranges);
        memset(t->ranges + t->n_partitions, 0, (n - t->n_partitions) * sizeof *t->ranges);
        t->n_partitions = (uint32_t)n;
    }
    for (size_t i = 0; i < n; i++) {
        uint32_t p = (uint32_t)s->rd.TopicPartitionInfo_partition(partitions[i]);
        if (p < t->n_partitions) {
            t->ranges[p].leaderless = s->rd.TopicPartitionInfo_leader(partitions[i]) == NULL;
        }
    }
}

bool source_describe(struct kafka_source *s, struct source_topic **topics, size_t n,
                     char err[ERR_MAX])
{
    if (n == 0) {
        return true;
    }
    const char **names = xcalloc(n, sizeof *names);
    for (size_t i = 0; i < n; i++) {
        names[i] = topics[i]->name;
    }
    void *request = s->rd.TopicCollection_of_topic_names(names, n);
    s->rd.DescribeTopics(s->admin, request, s->options, s->results);
    s->rd.TopicCollection_destroy(request);
    free(names);
    void *event = await_result(s, "topics", err);
    if (event == NULL) {
        return false;
    }
    size_t n_results;
    void **results = s->rd.DescribeTopics_result_topics(event, &n_results);
    bool ok = n_results == n || fail_query(s, "topics", "the response is incomplete", err);
    for (size_t i = 0; ok && i < n; i++) { /* in the order of the request */
        sluice_assert(strcmp(topics[i]->name, s->rd.TopicDescription_name(results[i])) == 0);
        int code = s->rd.error_code(s->rd.TopicDescription_error(results[i]));
        if (code != 0) {
            ok = handle_topic_error(s, topics[i], code, err);
        } else {
            apply_description(s, topics[i], results[i]);
        }
    }
    s->rd.event_destroy(event);
    return ok;
}

/* An inherited setting is copied if it determines which records are accepted and kept. Redpanda
 * reports the cluster's own values as defaults. */
static bool is_copied_setting(const char *name, int origin)
{
    static const char *const always[] = {
        "cleanup.policy",
        "retention.ms",
        "retention.bytes",
        "delete.retention.ms",
        "max.message.bytes",
        "message.timestamp.type",
        "message.timestamp.after.max.ms",
        "message.timestamp.difference.max.ms" /* the only such limit before Kafka 3.6 */};
    static const char *const unless_default[] = {"compression.type", "min.compaction.lag.ms",
                                                 "max.compaction.lag.ms",
                                                 "message.timestamp.before.max.ms"};
    if (origin == RD_CONFIG_OF_TOPIC) {
        return strstr(name, ".throttled.replicas") == NULL; /* they name the source's brokers */
    }
    return str_in_list(name, always, ARRAY_LEN(always)) ||
           (origin != RD_CONFIG_DEFAULT &&
            str_in_list(name, unless_default, ARRAY_LEN(unless_default)));
}

/* Replaces Redpanda's own values with Kafka's. `value` may be NULL. */
static const char *translate_value(const char *name, const char *value)
{
    static const char never[] = "9223372036854775807";
    static const struct {
        const char *name, *from, *to;
    } values[] = {{"delete.retention.ms", "-1", never},
                  {"segment.ms", "-1", never},
                  {"compression.type", "none", "uncompressed"}};
    size_t i = ARRAY_INDEX_OF(values, ARRAY_LEN(values), .name, name);
    bool matches = i < ARRAY_LEN(values) && value != NULL && strcmp(value, values[i].from) == 0;
    return matches ? values[i].to : value;
}

static void apply_settings(struct kafka_source *s, struct source_topic *t, void *resource)
{
    size_t n;
    void **entries = s->rd.ConfigResource_configs(resource, &n);
    json_decref(t->settings);
    t->settings = json_object();
    for (size_t i = 0; i < n; i++) {
        const char *name = s->rd.ConfigEntry_name(entries[i]);
        if (is_copied_setting(name, s->rd.ConfigEntry_source(entries[i]))) {
            const char *value = translate_value(name, s->rd.ConfigEntry_value(entries[i]));
            json_object_set_new(t->settings, name, json_string(value));
        }
    }
}

bool source_query_settings(struct kafka_source *s, struct source_topic **topics, size_t n,
                           char err[ERR_MAX])
{
    if (n == 0) {
        return true;
    }
    void **request = xcalloc(n, sizeof *request);
    for (size_t i = 0; i < n; i++) {
        request[i] = s->rd.ConfigResource_new(RD_RESOURCE_TOPIC, topics[i]->name);
    }
    s->rd.DescribeConfigs(s->admin, request, n, s->options, s->results);
    s->rd.ConfigResource_destroy_array(request, n);
    free(request);
    void *event = await_result(s, "settings", err);
    if (event == NULL) {
        return false;
    }
    size_t n_results;
    void **results = s->rd.DescribeConfigs_result_resources(event, &n_results);
    bool ok = n_results == n || fail_query(s, "settings", "the response is incomplete", err);
    for (size_t i = 0; ok && i < n; i++) { /* in the order of the request */
        sluice_assert(strcmp(topics[i]->name, s->rd.ConfigResource_name(results[i])) == 0);
        int code = s->rd.ConfigResource_error(results[i]);
        if (code != 0) {
            ok = handle_topic_error(s, topics[i], code, err);
        } else {
            apply_settings(s, topics[i], results[i]);
        }
    }
    s->rd.event_destroy(event);
    return ok;
}

/* ---- offsets ---- */

/* Sets the field at this position of the range in each partition's `opaque`. */
static bool list_offsets(struct kafka_source *s, struct rd_partitions *list, size_t field,
                         char err[ERR_MAX])
{
    bool earliest = field == offsetof(struct source_range, start);
    for (int i = 0; i < list->n; i++) {
        list->v[i].offset = earliest ? RD_OFFSET_EARLIEST : RD_OFFSET_LATEST;
    }
    s->rd.AdminOptions_set_isolation_level(s->options,
                                           field == offsetof(struct source_range, stable));
    s->rd.ListOffsets(s->admin, list, s->options, s->results);
    void *event = await_result(s, "offsets", err);
    if (event == NULL) {
        return false;
    }
    size_t n;
    void **results = s->rd.ListOffsets_result_infos(event, &n);
    bool ok = n == (size_t)list->n || fail_query(s, "offsets", "the response is incomplete", err);
    for (size_t i = 0; ok && i < n; i++) { /* in the order of the request */
        const struct rd_partition *p = s->rd.ListOffsetsResultInfo_topic_partition(results[i]);
        sluice_assert(p->partition == list->v[i].partition);
        sluice_assert(strcmp(p->topic, list->v[i].topic) == 0);
        if (p->err != 0 || p->offset < 0) {
            ok = err_fail(err, "cannot query the %s's offsets of topic '%s', partition %d: %s",
                          s->role, p->topic, p->partition, s->rd.err2str(p->err));
        } else {
            put_u64((char *)list->v[i].opaque + field, (uint64_t)p->offset);
        }
    }
    s->rd.event_destroy(event);
    return ok;
}

bool source_query_ranges(struct kafka_source *s, struct source_topic **topics, size_t n,
                         int64_t partition, char err[ERR_MAX])
{
    struct rd_partitions *list = s->rd.topic_partition_list_new(1);
    for (size_t i = 0; i < n; i++) {
        for (uint32_t p = 0; topics[i]->lost == NULL && p < topics[i]->n_partitions; p++) {
            if (partition == p ||
                (partition == SOURCE_ALL_PARTITIONS && !topics[i]->ranges[p].leaderless)) {
                s->rd.topic_partition_list_add(list, topics[i]->name, (int32_t)p)->opaque =
                    &topics[i]->ranges[p];
            }
        }
    }
    bool ok = list->n == 0 || (list_offsets(s, list, offsetof(struct source_range, start), err) &&
                               list_offsets(s, list, offsetof(struct source_range, stable), err) &&
                               list_offsets(s, list, offsetof(struct source_range, end), err));
    s->rd.topic_partition_list_destroy(list);
    return ok;
}

/* ---- groups ---- */

json_t *source_list_groups(struct kafka_source *s, char err[ERR_MAX])
{
    s->rd.ListConsumerGroups(s->admin, s->options, s->results);
    void *event = await_result(s, "groups", err);
    if (event == NULL) {
        return NULL;
    }
    size_t n, n_errors;
    void **groups = s->rd.ListConsumerGroups_result_valid(event, &n);
    void **errors = s->rd.ListConsumerGroups_result_errors(event, &n_errors);
    bool ok = n_errors == 0 || fail_query(s, "groups", s->rd.error_string(errors[0]), err);
    json_t *all = ok ? json_object() : NULL;
    for (size_t i = 0; ok && i < n; i++) {
        bool empty = s->rd.ConsumerGroupListing_state(groups[i]) == RD_GROUP_EMPTY;
        json_object_set_new(all, s->rd.ConsumerGroupListing_group_id(groups[i]),
                            json_boolean(empty));
    }
    s->rd.event_destroy(event);
    return all;
}

const struct rd_partitions *source_query_group(struct kafka_source *s, const char *group,
                                               void **event, char err[ERR_MAX])
{
    static const char what[] = "committed offsets";
    void *request = s->rd.ListConsumerGroupOffsets_new(group, NULL);
    s->rd.ListConsumerGroupOffsets(s->admin, &request, 1, s->options, s->results);
    s->rd.ListConsumerGroupOffsets_destroy(request);
    *event = await_result(s, what, err);
    if (*event == NULL) {
        return NULL;
    }
    size_t n;
    void **results = s->rd.ListConsumerGroupOffsets_result_groups(*event, &n);
    sluice_assert(n == 1);
    const struct rd_partitions *offsets = s->rd.group_result_partitions(results[0]);
    int code = s->rd.error_code(s->rd.group_result_error(results[0]));
    for (int i = 0; offsets != NULL && code == 0 && i < offsets->n; i++) {
        code = offsets->v[i].err;
    }
    if (code != 0 || offsets == NULL) {
        fail_query(s, what, s->rd.err2str(code), err);
        return NULL;
    }
    return offsets;
}

/* ---- ACLs ---- */

void *source_query_acls(struct kafka_source *s, char err[ERR_MAX])
{
    void *filter = s->rd.AclBindingFilter_new(ACL_ANY, NULL, ACL_ANY, NULL, NULL, ACL_ANY, ACL_ANY,
                                              err, ERR_MAX);
    sluice_assert(filter != NULL);
    s->rd.DescribeAcls(s->admin, filter, s->options, s->results);
    s->rd.AclBinding_destroy(filter);
    return await_result(s, "ACLs", err);
}

void *source_create_acls(struct kafka_source *s, void **bindings, size_t n, char err[ERR_MAX])
{
    s->rd.CreateAcls(s->admin, bindings, n, s->options, s->results);
    return await_result(s, "ACLs", err);
}
