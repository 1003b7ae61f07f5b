/* dynamodb_table.c: operations on a table's definition. Each reads it, optionally edits it and
 * writes it back on condition that it is unchanged, and then responds. */
#include <string.h>

#include "proto/base.h"
#include "server/audit/audit.h"
#include "server/aws/dynamodb/dynamodb_impl.h"
#include "server/shard/items.h"

enum { DEFAULT_RECOVERY_DAYS = 35, ROWS_PER_REMOVAL = ITEMS_WRITES_MAX - 2 };

struct definition_steps {
    definition_edit edit; /* NULL if the operation only reads */
    void (*finish)(struct dynamodb_request *w);
};

static bool cluster_is_upgraded(const struct dynamodb_request *w)
{
    const struct cluster_map *map = w->c->k->lane->map;
    return map != NULL && map->level >= FEATURE_LEVEL_AWS_RESOURCES;
}

/* Fails the request and returns false if older nodes may be running. */
static bool require_upgrade(struct dynamodb_request *w)
{
    return cluster_is_upgraded(w) ||
           dynamodb_fail_invalid(w, "Keys other than one string, time to live and DeleteTable "
                                    "need feature level 14: finish the cluster's upgrade");
}

/* Applies an edit to w->definition. Fails the request and returns false if it is invalid. */
static bool edit_definition(struct dynamodb_request *w, definition_edit edit)
{
    char err[ERR_MAX];
    if (!edit(w->definition, w->input, err)) {
        return dynamodb_fail_invalid(w, err);
    }
    if (definition_needs_upgrade(w->definition) && !require_upgrade(w)) {
        return false;
    }
    return json_dumpb(w->definition, NULL, 0, JSON_COMPACT) <= ITEM_VALUE_MAX ||
           dynamodb_fail_invalid(w, "The table's definition is larger than 400 KiB");
}

static void write_definition(struct dynamodb_request *w, dynamodb_callback then)
{
    Sluice__Items m = SLUICE__ITEMS__INIT;
    dynamodb_add_write(&m, table_key(w->name.table, NULL), w->definition_version)->value =
        table_value(w->definition, "");
    dynamodb_send_items(w, &m, then);
}

static void audit_change(const struct dynamodb_request *w)
{
    lane_audit(w->c->k->lane, &(struct audit_event){.action = w->action,
                                                    .resource = w->resource,
                                                    .caller = &w->c->caller,
                                                    .outcome = AUDIT_DONE});
}

static void read_definition(struct dynamodb_request *w);

static void on_definition_written(struct dynamodb_request *w, const struct sluice_result *r)
{
    const struct definition_steps *steps = w->state;
    const Sluice__ItemsReply *reply = dynamodb_items_reply(w, r);
    if (reply == NULL) {
        return;
    }
    if (!reply->conflict) {
        audit_change(w);
        steps->finish(w);
    } else if (w->tries++ < TABLE_TRIES_MAX) {
        read_definition(w);
    } else {
        dynamodb_fail(w, "ResourceInUseException", "Too many concurrent changes to the table",
                      NULL);
    }
}

static void on_definition_read(struct dynamodb_request *w, const struct sluice_result *r)
{
    const struct definition_steps *steps = w->state;
    const Sluice__ItemsReply *reply = dynamodb_items_reply(w, r);
    bool deleting_ok = steps->edit == NULL || steps->edit == definition_begin_deletion;
    if (reply == NULL || !dynamodb_load_definition(w, reply->items[0], deleting_ok) ||
        !dynamodb_authorize(w, w->definition)) {
        return;
    }
    if (steps->edit == NULL || definition_is_deleting(w->definition)) {
        steps->finish(w);
    } else if (edit_definition(w, steps->edit)) {
        write_definition(w, on_definition_written);
    }
}

static void read_definition(struct dynamodb_request *w)
{
    Sluice__Items m = SLUICE__ITEMS__INIT;
    dynamodb_add_read(&m, table_key(w->name.table, NULL));
    dynamodb_send_items(w, &m, on_definition_read);
}

/* Starts an operation on the table that the input's `member` names. */
static void run_steps(struct dynamodb_request *w, const char *member, definition_edit edit,
                      void (*finish)(struct dynamodb_request *w))
{
    struct definition_steps *steps = w->state = xmalloc(sizeof *steps);
    *steps = (struct definition_steps){edit, finish};
    if (dynamodb_use_table(w, w->c->op->name, dynamodb_string(w->input, member), NULL)) {
        read_definition(w);
    }
}

/* ---- DescribeTable, UpdateTable ---- */

static void reply_description(struct dynamodb_request *w)
{
    const char *member =
        strcmp(w->c->op->name, "DescribeTable") == 0 ? "Table" : "TableDescription";
    char arn[TABLE_ARN_SIZE];
    table_arn(w->c, w->name.table, arn);
    dynamodb_reply(
        w, json_pack("{s:o}", member, definition_describe(w->definition, w->name.table, arn)));
}

void table_describe(struct dynamodb_request *w)
{
    run_steps(w, "TableName", NULL, reply_description);
}

void table_update(struct dynamodb_request *w)
{
    run_steps(w, "TableName", definition_update, reply_description);
}

/* ---- CreateTable ---- */

static void create_application(struct dynamodb_request *w);

static void on_table_created(struct dynamodb_request *w, const struct sluice_result *r)
{
    if (r->code == SLUICE_E_NOT_FOUND && w->tries++ < TABLE_TRIES_MAX) {
        create_application(w); /* the unused application of a deleted table was just removed */
    } else if (r->code != 0) {
        dynamodb_fail_native(w, r);
    } else if (((const Sluice__ItemsReply *)r->reply)->conflict) {
        char err[ERR_MAX];
        err_set(err, "Table already exists: %s", w->name.table);
        dynamodb_fail(w, "ResourceInUseException", err, NULL);
    } else {
        audit_change(w);
        reply_description(w);
    }
}

static void on_application_created(struct dynamodb_request *w, const struct sluice_result *r)
{
    if (r->code != 0 && r->code != SLUICE_E_EXISTS) {
        dynamodb_fail_native(w, r);
    } else {
        write_definition(w, on_table_created);
    }
}

static void create_application(struct dynamodb_request *w)
{
    Sluice__StreamCreate m = SLUICE__STREAM_CREATE__INIT;
    m.name = w->name.stream;
    m.shards = 1;
    dynamodb_send_native(w, FRAME_STREAM_CREATE, &m.base, NULL, on_application_created);
}

void table_create(struct dynamodb_request *w)
{
    w->definition =
        json_pack("{s:I}", "CreationDateTime", (json_int_t)(env_wall_ms(w->c->k->env) / 1000));
    if (dynamodb_use_table(w, "CreateTable", dynamodb_string(w->input, "TableName"), NULL) &&
        dynamodb_authorize(w, NULL) && edit_definition(w, definition_create)) {
        create_application(w);
    }
}

/* ---- DeleteTable ----
 * Once the definition is marked, no row can be written. The rows are removed in pages, the last
 * one together with the definition. If the call ends early, the application's leader continues. */

static void read_remaining_rows(struct dynamodb_request *w);

static void on_rows_removed(struct dynamodb_request *w, const struct sluice_result *r)
{
    if (r->code == 0) {
        read_remaining_rows(w);
    } else {
        reply_description(w);
    }
}

static void on_remaining_rows(struct dynamodb_request *w, const struct sluice_result *r)
{
    const Sluice__ItemsReply *reply = r->code == 0 ? (const Sluice__ItemsReply *)r->reply : NULL;
    json_t *current = reply != NULL ? item_json(reply->items[0]) : NULL;
    bool deleting = definition_is_deleting(current);
    json_decref(current);
    if (reply == NULL || !deleting) {
        reply_description(w);
        return;
    }
    Sluice__Items m = SLUICE__ITEMS__INIT;
    for (size_t i = 0; i < reply->n_items; i++) {
        ProtobufCBinaryData key = reply->items[i]->key;
        key.data = memcpy(xmalloc(key.len), key.data, key.len);
        Sluice__Items__Write *write = dynamodb_add_write(&m, key, reply->items[i]->version);
        write->check = i == 0 && reply->more;
        write->remove = !write->check;
    }
    dynamodb_add_write(&m, table_key("", NULL), 0)->any = true;
    dynamodb_send_items(w, &m, on_rows_removed);
}

static void read_remaining_rows(struct dynamodb_request *w)
{
    Sluice__Items m = SLUICE__ITEMS__INIT;
    dynamodb_add_read(&m, table_key(w->name.table, NULL));
    m.prefix = table_key(w->name.table, &(struct strbuf){0});
    m.limit = ROWS_PER_REMOVAL;
    dynamodb_send_items(w, &m, on_remaining_rows);
}

void table_delete(struct dynamodb_request *w)
{
    if (require_upgrade(w)) {
        run_steps(w, "TableName", definition_begin_deletion, read_remaining_rows);
    }
}

/* ---- continuous backups ---- */

static void reply_backups(struct dynamodb_request *w)
{
    const json_t *setting = json_object_get(w->definition, LEASE_TABLE_RECOVERY);
    bool enabled = json_is_true(json_object_get(setting, "PointInTimeRecoveryEnabled"));
    json_int_t days = json_integer_value(json_object_get(setting, "RecoveryPeriodInDays"));
    const char *status = enabled ? "ENABLED" : "DISABLED";
    json_t *period = enabled ? json_integer(days > 0 ? days : DEFAULT_RECOVERY_DAYS) : NULL;
    dynamodb_reply(w,
                   json_pack("{s:{s:s, s:{s:s, s:o*}}}", "ContinuousBackupsDescription",
                             "ContinuousBackupsStatus", status, "PointInTimeRecoveryDescription",
                             "PointInTimeRecoveryStatus", status, "RecoveryPeriodInDays", period));
}

void table_describe_backups(struct dynamodb_request *w)
{
    run_steps(w, "TableName", NULL, reply_backups);
}

/* Older nodes allow this action only to read, and the KCL needs it to succeed. */
void table_update_backups(struct dynamodb_request *w)
{
    run_steps(w, "TableName", cluster_is_upgraded(w) ? definition_set_recovery : NULL,
              reply_backups);
}

/* ---- time to live ---- */

static void reply_ttl(struct dynamodb_request *w)
{
    json_t *name = json_object_get(w->definition, LEASE_TABLE_TTL);
    dynamodb_reply(w, json_pack("{s:{s:s, s:O*}}", "TimeToLiveDescription", "TimeToLiveStatus",
                                name != NULL ? "ENABLED" : "DISABLED", "AttributeName", name));
}

void table_describe_ttl(struct dynamodb_request *w)
{
    run_steps(w, "TableName", NULL, reply_ttl);
}

static void reply_ttl_specification(struct dynamodb_request *w)
{
    const char *member = "TimeToLiveSpecification";
    dynamodb_reply(w, json_pack("{s:O}", member, json_object_get(w->input, member)));
}

void table_update_ttl(struct dynamodb_request *w)
{
    if (require_upgrade(w)) {
        run_steps(w, "TableName", definition_set_ttl, reply_ttl_specification);
    }
}

/* ---- tags ---- */

static void reply_tags(struct dynamodb_request *w)
{
    json_t *tags = json_object_get(w->definition, LEASE_TABLE_TAGS), *list = json_array(), *value;
    const char *key;
    json_object_foreach(tags, key, value)
    {
        json_array_append_new(list, json_pack("{s:s, s:O}", "Key", key, "Value", value));
    }
    dynamodb_reply(w, json_pack("{s:o}", "Tags", list));
}

static void reply_empty(struct dynamodb_request *w)
{
    dynamodb_reply(w, json_object());
}

void table_list_tags(struct dynamodb_request *w)
{
    run_steps(w, "ResourceArn", NULL, reply_tags);
}

void table_tag(struct dynamodb_request *w)
{
    run_steps(w, "ResourceArn", definition_tag, reply_empty);
}

void table_untag(struct dynamodb_request *w)
{
    run_steps(w, "ResourceArn", definition_untag, reply_empty);
}
