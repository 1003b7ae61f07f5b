/* dynamodb_scan.c: GetItem, Scan and Query. All of them show what was acknowledged before they came. */
#include <stdlib.h>
#include <string.h>

#include "proto/base.h"
#include "proto/util/err.h"
#include "server/aws/dynamodb/dynamodb_impl.h"
#include "server/aws/dynamodb/expression.h"

enum { PAGE_MAX = 10000 };

static void missing(struct work *w)
{
    work_fail(w, "ResourceNotFoundException", "Requested resource not found", NULL);
}

/* What would change the answer, and is not there. */
static bool plain(struct work *w)
{
    static const char *const others[] = {"ProjectionExpression", "AttributesToGet", "ScanFilter",
                                         "QueryFilter",          "KeyConditions",   "Select",
                                         "ConditionalOperator"};
    for (size_t i = 0; i < ARRAY_LEN(others); i++) {
        if (json_object_get(w->input, others[i]) != NULL) {
            char why[ERR_MAX] = "This parameter is not supported: ";
            work_invalid(w, strncat(why, others[i], 40));
            return false;
        }
    }
    return true;
}

/* ---- GetItem ---- */

static void got(struct work *w, const struct sluice_result *r)
{
    if (r->code != 0) {
        work_error(w, r);
        return;
    }
    const Sluice__ItemsReply *reply = (const Sluice__ItemsReply *)r->reply;
    json_t *description = item_json(reply->items[0]), *item = item_json(reply->items[1]),
           *answer = json_object();
    if (item != NULL) {
        json_object_set_new(answer, "Item", item);
    }
    const char *name = table_key_name(description);
    bool fits = name != NULL && json_object_get(json_object_get(w->input, "Key"), name) != NULL;
    if (fits) {
        work_reply(w, answer);
    } else {
        json_decref(answer);
        if (name == NULL) {
            missing(w);
        } else {
            work_invalid(w, "The provided key element does not match the schema");
        }
    }
    json_decref(description);
}

void table_get(struct work *w)
{
    if (!plain(w) || !work_table(w, w->input, &w->name) ||
        !work_may(w, "GetItem", w->name.table, NULL)) {
        return;
    }
    json_t *key = json_object_get(w->input, "Key");
    const char *text =
        json_string_value(json_object_get(json_object_iter_value(json_object_iter(key)), "S"));
    if (text == NULL || json_object_size(key) != 1) {
        work_invalid(w, "The provided key element does not match the schema");
        return;
    }
    ProtobufCBinaryData keys[] = {table_key(w->name.table, NULL), table_key(w->name.table, text)};
    Sluice__Items m = SLUICE__ITEMS__INIT;
    m.get = keys;
    m.n_get = ARRAY_LEN(keys);
    m.fresh = true;
    work_items(w, &m, got);
    table_keys_free(keys, ARRAY_LEN(keys));
}

/* ---- Scan, Query ---- */

/* The index that the input names. *unknown: there is none of that name. */
static const json_t *index_of(const struct work *w, const json_t *description, bool *unknown)
{
    const char *name = work_text(w, "IndexName");
    const json_t *all = json_object_get(description, "GlobalSecondaryIndexes");
    for (size_t i = 0; i < json_array_size(all); i++) {
        const char *own = json_string_value(json_object_get(json_array_get(all, i), "IndexName"));
        if (own != NULL && strcmp(own, name) == 0) {
            return json_array_get(all, i);
        }
    }
    *unknown = name[0] != '\0';
    return NULL;
}

/* The attributes that are keys, of the table and of the index. */
static json_t *keys_of(const json_t *item, const json_t *description, const json_t *index)
{
    json_t *out = json_object();
    const json_t *schemas[] = {json_object_get(description, "KeySchema"),
                               json_object_get(index, "KeySchema")};
    for (size_t s = 0; s < ARRAY_LEN(schemas); s++) {
        for (size_t i = 0; i < json_array_size(schemas[s]); i++) {
            const char *name =
                json_string_value(json_object_get(json_array_get(schemas[s], i), "AttributeName"));
            json_t *value = name != NULL ? json_object_get(item, name) : NULL;
            if (value != NULL) {
                json_object_set(out, name, value);
            }
        }
    }
    return out;
}

static bool keys_only(const json_t *index)
{
    const char *type =
        json_string_value(json_object_get(json_object_get(index, "Projection"), "ProjectionType"));
    return type != NULL && strcmp(type, "KEYS_ONLY") == 0;
}

/* 1, 0, or -1 with why. An index has only items with all of its keys. */
static int is_wanted(const struct work *w, const json_t *item, const json_t *index,
                     char why[ERR_MAX])
{
    static const char *const conditions[] = {"KeyConditionExpression", "FilterExpression"};
    const struct expression_words words = {json_object_get(w->input, "ExpressionAttributeNames"),
                                           json_object_get(w->input, "ExpressionAttributeValues")};
    const json_t *schema = json_object_get(index, "KeySchema");
    int wanted = 1;
    for (size_t i = 0; i < json_array_size(schema); i++) {
        const char *name =
            json_string_value(json_object_get(json_array_get(schema, i), "AttributeName"));
        wanted = wanted && name != NULL && json_object_get(item, name) != NULL;
    }
    for (size_t i = 0; i < ARRAY_LEN(conditions); i++) {
        const char *text = work_text(w, conditions[i]);
        int holds = text[0] != '\0' ? expression_holds(text, &words, item, why) : 1;
        if (holds < 0) {
            return holds;
        }
        wanted = wanted && holds;
    }
    return wanted;
}

static void scanned(struct work *w, const struct sluice_result *r)
{
    if (r->code != 0) {
        work_error(w, r);
        return;
    }
    const Sluice__ItemsReply *reply = (const Sluice__ItemsReply *)r->reply;
    json_t *description = item_json(reply->items[0]), *items = json_array(), *last = NULL;
    bool unknown = false, segment = json_integer_value(json_object_get(w->input, "Segment")) >
                                    0; /* all items are in the first one */
    const json_t *index = index_of(w, description, &unknown);
    char why[ERR_MAX] = "The table does not have the specified index";
    int wanted = description == NULL || !unknown ? 0 : -1;
    for (size_t i = 1; i < reply->n_items && wanted >= 0 && !segment; i++) {
        json_t *item = item_json(reply->items[i]);
        wanted = is_wanted(w, item, index, why);
        if (wanted > 0) {
            json_array_append_new(items, keys_only(index) ? keys_of(item, description, index)
                                                          : json_incref(item));
        }
        if (reply->more && i + 1 == reply->n_items) {
            last = keys_of(item, description, NULL);
        }
        json_decref(item);
    }
    if (description == NULL) {
        missing(w);
    } else if (wanted < 0) {
        work_invalid(w, why);
    } else {
        json_t *answer = json_pack("{s:O, s:I, s:I}", "Items", items, "Count",
                                   (json_int_t)json_array_size(items), "ScannedCount",
                                   segment ? (json_int_t)0 : (json_int_t)reply->n_items - 1);
        if (last != NULL) {
            json_object_set(answer, "LastEvaluatedKey", last);
        }
        work_reply(w, answer);
    }
    json_decref(last);
    json_decref(items);
    json_decref(description);
}

void table_scan(struct work *w)
{
    const char *index = work_text(w, "IndexName");
    bool query = strcmp(w->c->op->name, "Query") == 0;
    if (!plain(w) || !work_table(w, w->input, &w->name) ||
        !work_may(w, w->c->op->name, w->name.table, index[0] != '\0' ? index : NULL)) {
        return;
    }
    if (query && work_text(w, "KeyConditionExpression")[0] == '\0') {
        work_invalid(w, "Either the KeyConditions or KeyConditionExpression parameter must be "
                        "specified in the request.");
        return;
    }
    const json_t *start = json_object_get(w->input, "ExclusiveStartKey"),
                 *limit = json_object_get(w->input, "Limit");
    const char *after = json_string_value(
        json_object_get(json_object_iter_value(json_object_iter((json_t *)(uintptr_t)start)), "S"));
    if (start != NULL && (after == NULL || json_object_size(start) != 1)) {
        work_invalid(w, "The provided starting key is invalid");
        return;
    }
    ProtobufCBinaryData keys[] = {table_key(w->name.table, NULL), table_key(w->name.table, ""),
                                  table_key(w->name.table, after != NULL ? after : "")};
    Sluice__Items m = SLUICE__ITEMS__INIT;
    m.get = keys;
    m.n_get = 1;
    m.prefix = keys[1];
    m.after = keys[2];
    m.limit = json_is_integer(limit) && json_integer_value(limit) > 0
                  ? (uint32_t)min_u64((uint64_t)json_integer_value(limit), PAGE_MAX)
                  : PAGE_MAX;
    m.fresh = true;
    work_items(w, &m, scanned);
    table_keys_free(keys, ARRAY_LEN(keys));
}
