/* dynamodb_table.c: operations on table definitions. A definition is stored as its creator supplied
 * it. */
#include <stdio.h>
#include <string.h>

#include "proto/base.h"
#include "proto/aws_partition.h"
#include "proto/util/err.h"
#include "server/aws/dynamodb/dynamodb_impl.h"
#include "server/shard/items.h"

static const char *member_string(const json_t *o, const char *member)
{
    const char *text = json_string_value(json_object_get(o, member));
    return text != NULL ? text : "";
}

const char *table_key_name(const json_t *description)
{
    return json_string_value(json_object_get(
        json_array_get(json_object_get(description, "KeySchema"), 0), "AttributeName"));
}

/* ---- descriptions ---- */

static void describe_index(json_t *index, const char *arn)
{
    char own[600];
    snprintf(own, sizeof own, "%s/index/%.255s", arn, member_string(index, "IndexName"));
    json_object_set_new(index, "IndexStatus", json_string("ACTIVE"));
    json_object_set_new(index, "IndexArn", json_string(own));
    json_object_set_new(index, "IndexSizeBytes", json_integer(0));
    json_object_set_new(index, "ItemCount", json_integer(0));
}

/* Returns a new TableDescription for a response, built from the stored definition. */
static json_t *build_table_description(const struct dynamodb_request *w, const json_t *stored)
{
    const struct call *c = w->c;
    char arn[300];
    snprintf(arn, sizeof arn, "arn:%s:dynamodb:%.64s:%s:table/%s", aws_partition(call_region(c)),
             call_region(c), c->account, w->name.table);
    json_t *t = json_deep_copy(stored), *index;
    size_t i;
    json_array_foreach(json_object_get(t, "GlobalSecondaryIndexes"), i, index)
    {
        describe_index(index, arn);
    }
    json_object_set_new(t, "TableName", json_string(w->name.table));
    json_object_set_new(t, "TableArn", json_string(arn));
    json_object_set_new(t, "TableStatus", json_string("ACTIVE"));
    json_object_set_new(t, "TableSizeBytes", json_integer(0));
    json_object_set_new(t, "ItemCount", json_integer(0));
    return t;
}

/* ---- DescribeTable ---- */

static void fail_table_not_found(struct dynamodb_request *w)
{
    char err[ERR_MAX];
    err_set(err, "Requested resource not found: Table: %s not found", w->name.table);
    dynamodb_fail(w, "ResourceNotFoundException", err, NULL);
}

static void read_description(struct dynamodb_request *w,
                             void (*then)(struct dynamodb_request *w,
                                          const struct sluice_result *r))
{
    ProtobufCBinaryData key = table_key(w->name.table, NULL);
    Sluice__Items m = SLUICE__ITEMS__INIT;
    m.get = &key;
    m.n_get = 1;
    m.fresh = true;
    dynamodb_send_items(w, &m, then);
    table_keys_free(&key, 1);
}

/* Returns the stored definition from a read reply and sets *version. Fails the request and returns
 * NULL on an error or if the table does not exist. */
static json_t *description_from_reply(struct dynamodb_request *w, const struct sluice_result *r,
                                      uint64_t *version)
{
    if (r->code == SLUICE_E_NOT_FOUND) {
        fail_table_not_found(w);
        return NULL;
    }
    if (r->code != 0) {
        dynamodb_fail_native(w, r);
        return NULL;
    }
    const Sluice__Item *it = ((const Sluice__ItemsReply *)r->reply)->items[0];
    json_t *stored = item_json(it);
    *version = it->version;
    if (stored == NULL) {
        fail_table_not_found(w);
    }
    return stored;
}

static void on_describe_read(struct dynamodb_request *w, const struct sluice_result *r)
{
    uint64_t version;
    json_t *stored = description_from_reply(w, r, &version);
    if (stored != NULL) {
        dynamodb_reply(w, json_pack("{s:o}", "Table", build_table_description(w, stored)));
        json_decref(stored);
    }
}

void table_describe(struct dynamodb_request *w)
{
    if (dynamodb_parse_table(w, w->input, &w->name) &&
        dynamodb_authorize(w, "DescribeTable", w->name.table, NULL)) {
        read_description(w, on_describe_read);
    }
}

static void on_backups_read(struct dynamodb_request *w, const struct sluice_result *r)
{
    uint64_t version;
    json_t *stored = description_from_reply(w, r, &version);
    if (stored != NULL) {
        json_decref(stored); /* replication is the only protection; there are no backups */
        dynamodb_reply(w, json_pack("{s:{s:s}}", "ContinuousBackupsDescription",
                                    "ContinuousBackupsStatus", "DISABLED"));
    }
}

void table_backups(struct dynamodb_request *w)
{
    if (dynamodb_parse_table(w, w->input, &w->name) &&
        dynamodb_authorize(w, "UpdateContinuousBackups", w->name.table, NULL)) {
        read_description(w, on_backups_read);
    }
}

/* ---- changes ---- */

static void copy_member(json_t *stored, const json_t *input, const char *member)
{
    json_t *v = json_object_get(input, member);
    if (v != NULL) {
        json_object_set(stored, member, v);
    }
}

static void copy_billing(json_t *stored, const json_t *input)
{
    const char *mode = member_string(input, "BillingMode");
    const json_t *throughput = json_object_get(input, "ProvisionedThroughput");
    if (mode[0] != '\0') {
        json_object_set_new(stored, "BillingModeSummary", json_pack("{s:s}", "BillingMode", mode));
    }
    if (throughput != NULL || json_object_get(stored, "ProvisionedThroughput") == NULL) {
        json_int_t read = json_integer_value(json_object_get(throughput, "ReadCapacityUnits")),
                   write = json_integer_value(json_object_get(throughput, "WriteCapacityUnits"));
        json_object_set_new(stored, "ProvisionedThroughput",
                            json_pack("{s:I, s:I, s:i}", "ReadCapacityUnits", read,
                                      "WriteCapacityUnits", write, "NumberOfDecreasesToday", 0));
    }
}

/* Returns true if the table has exactly one key attribute and it is a string. */
static bool key_ok(const json_t *input)
{
    const json_t *schema = json_object_get(input, "KeySchema"),
                 *attributes = json_object_get(input, "AttributeDefinitions");
    const char *name = table_key_name(input);
    for (size_t i = 0;
         name != NULL && json_array_size(schema) == 1 && i < json_array_size(attributes); i++) {
        const json_t *a = json_array_get(attributes, i);
        if (strcmp(member_string(a, "AttributeName"), name) == 0) {
            return strcmp(member_string(a, "AttributeType"), "S") == 0;
        }
    }
    return false;
}

static void write_description(struct dynamodb_request *w, const json_t *stored, uint64_t expected,
                              void (*then)(struct dynamodb_request *w,
                                           const struct sluice_result *r))
{
    char *text = json_text(stored);
    ProtobufCBinaryData key = table_key(w->name.table, NULL);
    Sluice__Items__Write one = SLUICE__ITEMS__WRITE__INIT, *list = &one;
    one.key = key;
    one.value = (ProtobufCBinaryData){strlen(text), (uint8_t *)text};
    one.expected = expected;
    Sluice__Items m = SLUICE__ITEMS__INIT;
    m.writes = &list;
    m.n_writes = 1;
    m.get = &key;
    m.n_get = 1;
    dynamodb_send_items(w, &m, then);
    table_keys_free(&key, 1);
    free(text);
}

/* Responds to CreateTable or UpdateTable with the definition as it is after the write. */
static void reply_description(struct dynamodb_request *w, const struct sluice_result *r)
{
    json_t *stored = item_json(((const Sluice__ItemsReply *)r->reply)->items[0]);
    dynamodb_audit(w);
    dynamodb_reply(w, json_pack("{s:o}", "TableDescription", build_table_description(w, stored)));
    json_decref(stored);
}

static void on_created(struct dynamodb_request *w, const struct sluice_result *r)
{
    if (r->code != 0) {
        dynamodb_fail_native(w, r);
    } else if (((const Sluice__ItemsReply *)r->reply)->conflict) {
        char err[ERR_MAX];
        err_set(err, "Table already exists: %s", w->name.table);
        dynamodb_fail(w, "ResourceInUseException", err, NULL);
    } else {
        reply_description(w, r);
    }
}

/* Returns the description to store for a CreateTable. */
static json_t *new_description(const struct dynamodb_request *w)
{
    json_t *stored = json_object();
    copy_member(stored, w->input, "KeySchema");
    copy_member(stored, w->input, "AttributeDefinitions");
    copy_member(stored, w->input, "GlobalSecondaryIndexes");
    copy_member(stored, w->input, "DeletionProtectionEnabled");
    copy_billing(stored, w->input);
    json_object_set_new(stored, "CreationDateTime",
                        json_integer((json_int_t)(env_wall_ms(w->c->k->env) / 1000)));
    return stored;
}

static void on_application_created(struct dynamodb_request *w, const struct sluice_result *r)
{
    if (r->code != 0 && r->code != SLUICE_E_EXISTS) {
        dynamodb_fail_native(w, r);
        return;
    }
    json_t *stored = new_description(w);
    write_description(w, stored, 0, on_created);
    json_decref(stored);
}

void table_create(struct dynamodb_request *w)
{
    if (!dynamodb_parse_table(w, w->input, &w->name) ||
        !dynamodb_authorize(w, "CreateTable", w->name.table, NULL)) {
        return;
    }
    if (!key_ok(w->input)) {
        dynamodb_fail_invalid(w, "A table must have a single key attribute of type string (S)");
        return;
    }
    json_t *description = new_description(w);
    size_t size = json_dumpb(description, NULL, 0, JSON_COMPACT);
    json_decref(description);
    if (size > ITEM_VALUE_MAX) { /* checked before the application is created */
        dynamodb_fail_invalid(w, "The table's definition is larger than 400 KiB");
        return;
    }
    Sluice__StreamCreate m = SLUICE__STREAM_CREATE__INIT;
    m.name = w->name.stream;
    m.shards = 1;
    dynamodb_send_native(w, FRAME_STREAM_CREATE, &m.base, NULL, on_application_created);
}

static const json_t *index_named(const json_t *indexes, const char *name)
{
    for (size_t i = 0; i < json_array_size(indexes); i++) {
        if (strcmp(member_string(json_array_get(indexes, i), "IndexName"), name) == 0) {
            return json_array_get(indexes, i);
        }
    }
    return NULL;
}

/* UpdateTable supports new indexes and changes of the billing mode. */
static void on_updated(struct dynamodb_request *w, const struct sluice_result *r);

static void apply_update(struct dynamodb_request *w, const struct sluice_result *r)
{
    uint64_t version;
    json_t *stored = description_from_reply(w, r, &version), *change;
    size_t i;
    if (stored == NULL) {
        return;
    }
    json_t *indexes = json_object_get(stored, "GlobalSecondaryIndexes");
    if (indexes == NULL) {
        indexes = json_array();
        json_object_set_new(stored, "GlobalSecondaryIndexes", indexes);
    }
    json_array_foreach(json_object_get(w->input, "GlobalSecondaryIndexUpdates"), i, change)
    {
        json_t *index = json_object_get(change, "Create");
        const json_t *there = index_named(indexes, member_string(index, "IndexName"));
        if (there != NULL && json_equal(there, index)) {
            /* workers that start together all create the index, and KCL 3 does not recover from a
             * refusal */
            continue;
        }
        if (!json_is_object(index) || there != NULL) {
            json_decref(stored);
            dynamodb_fail_invalid(w, "Cannot create an index whose name is already in use, or "
                                     "update or delete an index");
            return;
        }
        json_array_append(indexes, index);
    }
    copy_member(stored, w->input, "AttributeDefinitions");
    copy_member(stored, w->input, "DeletionProtectionEnabled");
    copy_billing(stored, w->input);
    write_description(w, stored, version, on_updated);
    json_decref(stored);
}

static void on_updated(struct dynamodb_request *w, const struct sluice_result *r)
{
    if (r->code != 0) {
        dynamodb_fail_native(w, r);
    } else if (!((const Sluice__ItemsReply *)r->reply)->conflict) {
        reply_description(w, r);
    } else if (w->tries++ < TABLE_TRIES_MAX) {
        read_description(w, apply_update);
    } else {
        dynamodb_fail(w, "ResourceInUseException", "Too many concurrent changes to the table",
                      NULL);
    }
}

void table_update(struct dynamodb_request *w)
{
    if (dynamodb_parse_table(w, w->input, &w->name) &&
        dynamodb_authorize(w, "UpdateTable", w->name.table, NULL)) {
        read_description(w, apply_update);
    }
}
