/* logs_groups.c: the operations on log groups and their tags. */
#include <stdlib.h>

#include "server/aws/logs/logs_request.h"

#define CHANGE(name) SLUICE__LOG_GROUP_CHANGE__CHANGE__##name
#define BORROW(string) ((char *)(uintptr_t)(string))

enum { GROUPS_PER_PAGE = 50, NAMES_PER_PAGE = 1000, SIZE_TIMEOUT_MS = 1000 };

/* ---- changes ---- */

static void on_change_applied(struct call *c, const struct sluice_result *r)
{
    if (logs_get_reply(c->user, r) != NULL) {
        logs_reply(c->user);
    }
}

/* Sends a change with the tags that the input sets or removes. `g` may be NULL. */
static void send_change(struct logs_request *q, Sluice__LogGroupChange__Change change,
                        const Sluice__LogGroup *g)
{
    Sluice__LogGroupChange m = SLUICE__LOG_GROUP_CHANGE__INIT;
    Sluice__LogGroup group = g != NULL ? *g : (Sluice__LogGroup)SLUICE__LOG_GROUP__INIT;
    Sluice__Tag tags[TAGS_MAX], *list[TAGS_MAX];
    char *untag[TAGS_MAX];
    json_t *given = json_object_get(q->input, "tags");
    const json_t *keys = given != NULL ? given : json_object_get(q->input, "tagKeys");
    for (void *i = json_object_iter(given); i != NULL; i = json_object_iter_next(given, i)) {
        Sluice__Tag *tag = &tags[group.n_tags];
        sluice__tag__init(tag);
        tag->key = BORROW(json_object_iter_key(i));
        tag->value = BORROW(json_string_value(json_object_iter_value(i)));
        list[group.n_tags++] = tag;
    }
    for (; m.n_untag < json_array_size(keys); m.n_untag++) {
        untag[m.n_untag] = BORROW(json_string_value(json_array_get(keys, m.n_untag)));
    }
    group.name = q->group;
    group.tags = list;
    m.change = change;
    m.await_backup = change == CHANGE(DELETE);
    m.group = &group;
    m.untag = untag;
    call_native(q->call, FRAME_LOG_GROUP_CHANGE, &m.base, on_change_applied);
}

static const char *name_class(bool infrequent_access)
{
    return infrequent_access ? "INFREQUENT_ACCESS" : "STANDARD";
}

static void create_group(struct logs_request *q)
{
    Sluice__LogGroup g = SLUICE__LOG_GROUP__INIT;
    const char *wanted = logs_get_string(q, "logGroupClass");
    g.key = BORROW(logs_get_string(q, "kmsKeyId"));
    g.deletion_protected = logs_get_boolean(q, "deletionProtectionEnabled");
    g.infrequent_access = strcmp(wanted, name_class(true)) == 0;
    if (wanted[0] != '\0' && strcmp(wanted, name_class(g.infrequent_access)) != 0) {
        logs_fail_invalid(q, "logGroupClass must be STANDARD or INFREQUENT_ACCESS.");
        return;
    }
    send_change(q, CHANGE(CREATE), &g);
}

static void delete_group(struct logs_request *q)
{
    send_change(q, CHANGE(DELETE), NULL);
}

static void put_retention(struct logs_request *q)
{
    static const uint16_t periods[] = {1,    3,    5,    7,    14,   30,  60,  90,
                                       120,  150,  180,  365,  400,  545, 731, 1096,
                                       1827, 2192, 2557, 2922, 3288, 3653};
    Sluice__LogGroup g = SLUICE__LOG_GROUP__INIT;
    char valid[ERR_MAX] = "";
    for (size_t i = 0; i < ARRAY_LEN(periods); i++) {
        if (periods[i] == logs_get_integer(q, "retentionInDays", 0)) {
            g.retention_days = periods[i];
            send_change(q, CHANGE(RETENTION), &g);
            return;
        }
        err_append(valid, "%s%u", i > 0 ? ", " : "", periods[i]);
    }
    logs_fail_invalid(q, "Invalid retention value. Valid values are: [%s]", valid);
}

static void delete_retention(struct logs_request *q)
{
    send_change(q, CHANGE(RETENTION), NULL);
}

static void associate_key(struct logs_request *q)
{
    Sluice__LogGroup g = SLUICE__LOG_GROUP__INIT;
    g.key = BORROW(logs_get_string(q, "kmsKeyId"));
    if (g.key[0] == '\0') {
        logs_fail_invalid(q, "kmsKeyId must not be empty.");
        return;
    }
    send_change(q, CHANGE(KEY), &g);
}

static void disassociate_key(struct logs_request *q)
{
    send_change(q, CHANGE(KEY), NULL);
}

static void protect_group(struct logs_request *q)
{
    Sluice__LogGroup g = SLUICE__LOG_GROUP__INIT;
    g.deletion_protected = logs_get_boolean(q, "deletionProtectionEnabled");
    send_change(q, CHANGE(PROTECT), &g);
}

static void change_tags(struct logs_request *q)
{
    send_change(q, CHANGE(TAG), NULL);
}

/* ---- descriptions ---- */

static void list_tags(struct logs_request *q)
{
    const struct map_resource *r =
        &map_log_group(q->call->k->lane->map, q->call->account, q->group)->resource;
    json_t *tags = json_object();
    for (unsigned i = 0; i < r->n_tags; i++) {
        json_object_set_new(tags, r->tags[i].key, json_string(r->tags[i].value));
    }
    json_object_set_new(q->output, "tags", tags);
    logs_reply(q);
}

/* AWS returns only the `brief` form for a search by pattern. */
static json_t *format_group(const struct logs_request *q, const Sluice__LogGroup *g, bool brief)
{
    json_t *o = json_pack("{s:s, s:s, s:o}", "logGroupName", g->name, "logGroupClass",
                          name_class(g->infrequent_access), "logGroupArn",
                          logs_format_arn(q, g->name, "", ""));
    if (q->operation == &logs_list_groups) {
        return o;
    }
    json_object_update_new(o, json_pack("{s:I, s:i, s:o}", "creationTime",
                                        (json_int_t)g->created_ms, "metricFilterCount", 0, "arn",
                                        logs_format_arn(q, g->name, ":*", "")));
    if (brief) {
        return o;
    }
    json_object_set_new(o, "deletionProtectionEnabled", json_boolean(g->deletion_protected));
    if (g->retention_days != 0) {
        json_object_set_new(o, "retentionInDays", json_integer(g->retention_days));
    }
    if (g->key[0] != '\0') {
        json_object_set_new(o, "kmsKeyId", json_string(g->key));
    }
    return o;
}

/* Returns the first group of the response that has no size yet, or NULL. */
static json_t *find_unsized_group(const struct logs_request *q)
{
    const json_t *groups = json_object_get(q->output, "logGroups");
    size_t i = 0;
    while (json_object_get(json_array_get(groups, i), "storedBytes") != NULL) {
        i++;
    }
    return json_array_get(groups, i);
}

static void request_next_size(struct logs_request *q);

static void on_size(struct logs_request *q, const struct sluice_result *r)
{
    if (r->code != 0) { /* the list is more important than the remaining sizes */
        logs_reply(q);
        return;
    }
    const Sluice__PositionReply *m = (const Sluice__PositionReply *)r->reply;
    json_object_set_new(find_unsized_group(q), "storedBytes",
                        json_integer((json_int_t)m->stored_bytes));
    request_next_size(q);
}

static void request_next_size(struct logs_request *q)
{
    const char *name = json_string_value(json_object_get(find_unsized_group(q), "logGroupName"));
    if (name == NULL || q->operation == &logs_list_groups ||
        logs_get_string(q, "logGroupNamePattern")[0] != '\0') {
        logs_reply(q);
        return;
    }
    const struct log_group_streams hidden = log_group_streams(name);
    const struct sluice_call_options o = {.stream = hidden.events.text,
                                          .timeout_ms = SIZE_TIMEOUT_MS};
    Sluice__Position m = SLUICE__POSITION__INIT;
    logs_call_shard(q, FRAME_POSITION, &m.base, &o, on_size);
}

/* Returns the names in logGroupIdentifiers as the keys of a new object, or NULL if it is absent. */
static json_t *collect_identifiers(const struct logs_request *q)
{
    const json_t *identifiers = json_object_get(q->input, "logGroupIdentifiers");
    json_t *names = identifiers != NULL ? json_object() : NULL;
    for (size_t i = 0; i < json_array_size(identifiers); i++) {
        char name[LOG_NAME_MAX + 1];
        if (logs_parse_identifier(q, json_string_value(json_array_get(identifiers, i)), name)) {
            json_object_set_new(names, name, json_true());
        }
    }
    return names;
}

/* Matches a pattern of ListLogGroups: substrings, or prefixes after ^, separated by |. */
static bool matches_alternatives(const char *name, const char *pattern)
{
    for (size_t n = 0;; pattern += n + 1) {
        bool anchored = *pattern == '^';
        pattern += anchored;
        n = strcspn(pattern, "|");
        const char *found = memmem(name, strlen(name), pattern, n);
        if (anchored ? found == name : found != NULL) {
            return true;
        }
        if (pattern[n] == '\0') {
            return false;
        }
    }
}

static void write_groups(struct logs_request *q, const struct map_stream *const *all)
{
    const char *pattern = logs_get_string(q, "logGroupNamePattern");
    const char *wanted = logs_get_string(q, "logGroupClass"), *last = "";
    json_t *names = collect_identifiers(q), *groups = json_array();
    for (; *all != NULL; all++) {
        const Sluice__LogGroup g = map_log_group_describe(*all);
        if (!matches_alternatives(g.name, pattern) ||
            (names != NULL && json_object_get(names, g.name) == NULL) ||
            (wanted[0] != '\0' && strcmp(wanted, name_class(g.infrequent_access)) != 0)) {
            continue;
        }
        if (json_array_size(groups) == logs_get_limit(q)) {
            logs_write_cursor(q, 0, last);
            break;
        }
        json_array_append_new(groups, format_group(q, &g, pattern[0] != '\0'));
        last = g.name;
    }
    json_object_set_new(q->output, "logGroups", groups);
    json_decref(names);
}

static void describe_groups(struct logs_request *q)
{
    const char *prefix = logs_get_string(q, "logGroupNamePrefix");
    struct logs_cursor after;
    if (prefix[0] != '\0' && logs_get_string(q, "logGroupNamePattern")[0] != '\0') {
        logs_fail_invalid(
            q, "LogGroup name prefix and LogGroup name pattern are mutually exclusive parameters.");
    } else if (logs_parse_cursor(q, &after)) {
        const struct map_stream **all =
            map_log_groups(q->call->k->lane->map, q->call->account, prefix, after.name);
        write_groups(q, all);
        free(all);
        request_next_size(q);
    }
}

static void list_groups(struct logs_request *q)
{
    static const char *const filters[] = {"dataSources", "fieldIndexNames", "logGroupTags"};
    for (size_t i = 0; i < ARRAY_LEN(filters); i++) {
        if (json_object_get(q->input, filters[i]) != NULL) {
            logs_fail_invalid(q, "Filtering by %s is not supported.", filters[i]);
            return;
        }
    }
    describe_groups(q);
}

const struct logs_operation
    logs_associate_key = {associate_key, LOGS_ON_GROUP, .required = "kmsKeyId"},
    logs_create_group = {create_group, .subject = LOGS_ON_NEW_GROUP},
    logs_delete_group = {delete_group, .subject = LOGS_ON_GROUP},
    logs_delete_retention = {delete_retention, .subject = LOGS_ON_GROUP},
    logs_describe_groups = {describe_groups, LOGS_ON_ACCOUNT, .limit_max = GROUPS_PER_PAGE},
    logs_disassociate_key = {disassociate_key, .subject = LOGS_ON_GROUP},
    logs_list_groups = {list_groups, LOGS_ON_ACCOUNT, .limit_max = NAMES_PER_PAGE},
    logs_list_tags = {list_tags, .subject = LOGS_ON_GROUP},
    logs_protect_group = {protect_group, LOGS_ON_GROUP, .required = "deletionProtectionEnabled"},
    logs_put_retention = {put_retention, LOGS_ON_GROUP, .required = "retentionInDays"},
    logs_tag = {change_tags, LOGS_ON_GROUP, .required = "tags"},
    logs_untag_group = {change_tags, LOGS_ON_GROUP, .required = "tags"},
    logs_untag_resource = {change_tags, LOGS_ON_GROUP, .required = "tagKeys"};
