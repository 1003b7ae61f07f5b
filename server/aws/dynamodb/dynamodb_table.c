/* dynamodb_table.c: tables themselves. A table's description is kept as its creator gave it. */
#include <stdio.h>
#include <string.h>

#include "proto/base.h"
#include "proto/aws_partition.h"
#include "proto/util/err.h"
#include "server/aws/dynamodb/dynamodb_impl.h"
#include "server/shard/items.h"

static const char *text_in(const json_t *o, const char *member)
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
    snprintf(own, sizeof own, "%s/index/%.255s", arn, text_in(index, "IndexName"));
    json_object_set_new(index, "IndexStatus", json_string("ACTIVE"));
    json_object_set_new(index, "IndexArn", json_string(own));
    json_object_set_new(index, "IndexSizeBytes", json_integer(0));
    json_object_set_new(index, "ItemCount", json_integer(0));
}

/* What is told of a table: a new value. */
static json_t *told_of(const struct work *w, const json_t *kept)
{
    const struct call *c = w->c;
    char arn[300];
    snprintf(arn, sizeof arn, "arn:%s:dynamodb:%.64s:%s:table/%s", aws_partition(call_region(c)),
             call_region(c), c->account, w->name.table);
    json_t *t = json_deep_copy(kept), *index;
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

static void missing(struct work *w)
{
    char why[ERR_MAX];
    err_set(why, "Requested resource not found: Table: %s not found", w->name.table);
    work_fail(w, "ResourceNotFoundException", why, NULL);
}

static void look(struct work *w, void (*then)(struct work *w, const struct sluice_result *r))
{
    ProtobufCBinaryData key = table_key(w->name.table, NULL);
    Sluice__Items m = SLUICE__ITEMS__INIT;
    m.get = &key;
    m.n_get = 1;
    m.fresh = true;
    work_items(w, &m, then);
    table_keys_free(&key, 1);
}

/* The description that was read, or NULL: answered. */
static json_t *found(struct work *w, const struct sluice_result *r, uint64_t *version)
{
    if (r->code == SLUICE_E_NOT_FOUND) {
        missing(w);
        return NULL;
    }
    if (r->code != 0) {
        work_error(w, r);
        return NULL;
    }
    const Sluice__Item *it = ((const Sluice__ItemsReply *)r->reply)->items[0];
    json_t *kept = item_json(it);
    *version = it->version;
    if (kept == NULL) {
        missing(w);
    }
    return kept;
}

static void described(struct work *w, const struct sluice_result *r)
{
    uint64_t version;
    json_t *kept = found(w, r, &version);
    if (kept != NULL) {
        work_reply(w, json_pack("{s:o}", "Table", told_of(w, kept)));
        json_decref(kept);
    }
}

void table_describe(struct work *w)
{
    if (work_table(w, w->input, &w->name) && work_may(w, "DescribeTable", w->name.table, NULL)) {
        look(w, described);
    }
}

static void backed_up(struct work *w, const struct sluice_result *r)
{
    uint64_t version;
    json_t *kept = found(w, r, &version);
    if (kept != NULL) {
        json_decref(kept); /* its replicas are all that there is */
        work_reply(w, json_pack("{s:{s:s}}", "ContinuousBackupsDescription",
                                "ContinuousBackupsStatus", "DISABLED"));
    }
}

void table_backups(struct work *w)
{
    if (work_table(w, w->input, &w->name) &&
        work_may(w, "UpdateContinuousBackups", w->name.table, NULL)) {
        look(w, backed_up);
    }
}

/* ---- changes ---- */

static void keep(json_t *kept, const json_t *input, const char *member)
{
    json_t *v = json_object_get(input, member);
    if (v != NULL) {
        json_object_set(kept, member, v);
    }
}

static void keep_billing(json_t *kept, const json_t *input)
{
    const char *mode = text_in(input, "BillingMode");
    const json_t *throughput = json_object_get(input, "ProvisionedThroughput");
    if (mode[0] != '\0') {
        json_object_set_new(kept, "BillingModeSummary", json_pack("{s:s}", "BillingMode", mode));
    }
    if (throughput != NULL || json_object_get(kept, "ProvisionedThroughput") == NULL) {
        json_int_t read = json_integer_value(json_object_get(throughput, "ReadCapacityUnits")),
                   write = json_integer_value(json_object_get(throughput, "WriteCapacityUnits"));
        json_object_set_new(kept, "ProvisionedThroughput",
                            json_pack("{s:I, s:I, s:i}", "ReadCapacityUnits", read,
                                      "WriteCapacityUnits", write, "NumberOfDecreasesToday", 0));
    }
}

/* One key, a text. */
static bool key_ok(const json_t *input)
{
    const json_t *schema = json_object_get(input, "KeySchema"),
                 *attributes = json_object_get(input, "AttributeDefinitions");
    const char *name = table_key_name(input);
    for (size_t i = 0;
         name != NULL && json_array_size(schema) == 1 && i < json_array_size(attributes); i++) {
        const json_t *a = json_array_get(attributes, i);
        if (strcmp(text_in(a, "AttributeName"), name) == 0) {
            return strcmp(text_in(a, "AttributeType"), "S") == 0;
        }
    }
    return false;
}

static void write_description(struct work *w, const json_t *kept, uint64_t expected,
                              void (*then)(struct work *w, const struct sluice_result *r))
{
    char *text = json_text(kept);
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
    work_items(w, &m, then);
    table_keys_free(&key, 1);
    free(text);
}

/* After a write: what is there now. */
static void reply_description(struct work *w, const struct sluice_result *r)
{
    json_t *kept = item_json(((const Sluice__ItemsReply *)r->reply)->items[0]);
    work_audit(w);
    work_reply(w, json_pack("{s:o}", "TableDescription", told_of(w, kept)));
    json_decref(kept);
}

static void created(struct work *w, const struct sluice_result *r)
{
    if (r->code != 0) {
        work_error(w, r);
    } else if (((const Sluice__ItemsReply *)r->reply)->conflict) {
        char why[ERR_MAX];
        err_set(why, "Table already exists: %s", w->name.table);
        work_fail(w, "ResourceInUseException", why, NULL);
    } else {
        reply_description(w, r);
    }
}

/* Returns the description to store for a CreateTable. */
static json_t *new_description(const struct work *w)
{
    json_t *kept = json_object();
    keep(kept, w->input, "KeySchema");
    keep(kept, w->input, "AttributeDefinitions");
    keep(kept, w->input, "GlobalSecondaryIndexes");
    keep(kept, w->input, "DeletionProtectionEnabled");
    keep_billing(kept, w->input);
    json_object_set_new(kept, "CreationDateTime",
                        json_integer((json_int_t)(env_wall_ms(w->c->k->env) / 1000)));
    return kept;
}

static void application_there(struct work *w, const struct sluice_result *r)
{
    if (r->code != 0 && r->code != SLUICE_E_EXISTS) {
        work_error(w, r);
        return;
    }
    json_t *kept = new_description(w);
    write_description(w, kept, 0, created);
    json_decref(kept);
}

void table_create(struct work *w)
{
    if (!work_table(w, w->input, &w->name) || !work_may(w, "CreateTable", w->name.table, NULL)) {
        return;
    }
    if (!key_ok(w->input)) {
        work_invalid(w, "A table has one key here, whose attribute is a string (S)");
        return;
    }
    json_t *description = new_description(w);
    size_t size = json_dumpb(description, NULL, 0, JSON_COMPACT);
    json_decref(description);
    if (size > ITEM_VALUE_MAX) { /* checked before the application is created */
        work_invalid(w, "The table's definition is larger than 400 KiB");
        return;
    }
    Sluice__StreamCreate m = SLUICE__STREAM_CREATE__INIT;
    m.name = w->name.stream;
    m.shards = 1;
    work_call(w, FRAME_STREAM_CREATE, &m.base, NULL, application_there);
}

static const json_t *index_named(const json_t *indexes, const char *name)
{
    for (size_t i = 0; i < json_array_size(indexes); i++) {
        if (strcmp(text_in(json_array_get(indexes, i), "IndexName"), name) == 0) {
            return json_array_get(indexes, i);
        }
    }
    return NULL;
}

/* New indexes, and how the table is paid for. */
static void updated(struct work *w, const struct sluice_result *r);

static void update(struct work *w, const struct sluice_result *r)
{
    uint64_t version;
    json_t *kept = found(w, r, &version), *change;
    size_t i;
    if (kept == NULL) {
        return;
    }
    json_t *indexes = json_object_get(kept, "GlobalSecondaryIndexes");
    if (indexes == NULL) {
        indexes = json_array();
        json_object_set_new(kept, "GlobalSecondaryIndexes", indexes);
    }
    json_array_foreach(json_object_get(w->input, "GlobalSecondaryIndexUpdates"), i, change)
    {
        json_t *index = json_object_get(change, "Create");
        const json_t *there = index_named(indexes, text_in(index, "IndexName"));
        if (there != NULL && json_equal(there, index)) {
            continue; /* workers that start together all make it, and a KCL 3 that is refused never works */
        }
        if (!json_is_object(index) || there != NULL) {
            json_decref(kept);
            work_invalid(w, "Attempting to create another index of a name that there is, or to "
                            "change or delete one");
            return;
        }
        json_array_append(indexes, index);
    }
    keep(kept, w->input, "AttributeDefinitions");
    keep(kept, w->input, "DeletionProtectionEnabled");
    keep_billing(kept, w->input);
    write_description(w, kept, version, updated);
    json_decref(kept);
}

static void updated(struct work *w, const struct sluice_result *r)
{
    if (r->code != 0) {
        work_error(w, r);
    } else if (!((const Sluice__ItemsReply *)r->reply)->conflict) {
        reply_description(w, r);
    } else if (w->tries++ < TABLE_TRIES_MAX) {
        look(w, update);
    } else {
        work_fail(w, "ResourceInUseException", "Others change the table again and again", NULL);
    }
}

void table_update(struct work *w)
{
    if (work_table(w, w->input, &w->name) && work_may(w, "UpdateTable", w->name.table, NULL)) {
        look(w, update);
    }
}
