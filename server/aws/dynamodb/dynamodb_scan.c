/* dynamodb_scan.c: GetItem, Scan and Query. All reads are strongly consistent: they see every write
 * acknowledged before the request. */
#include <stdlib.h>
#include <string.h>

#include "proto/base.h"
#include "proto/util/err.h"
#include "server/aws/dynamodb/dynamodb_impl.h"
#include "server/aws/dynamodb/expression.h"

enum { PAGE_MAX = 10000 };

static void fail_table_not_found(struct dynamodb_request *w)
{
    dynamodb_fail(w, "ResourceNotFoundException", "Requested resource not found", NULL);
}

/* Fails the request and returns false if it has an unsupported parameter that would affect the
 * result. */
static bool check_supported_parameters(struct dynamodb_request *w)
{
    static const char *const others[] = {"ProjectionExpression", "AttributesToGet", "ScanFilter",
                                         "QueryFilter",          "KeyConditions",   "Select",
                                         "ConditionalOperator"};
    for (size_t i = 0; i < ARRAY_LEN(others); i++) {
        if (json_object_get(w->input, others[i]) != NULL) {
            char err[ERR_MAX] = "This parameter is not supported: ";
            dynamodb_fail_invalid(w, strncat(err, others[i], 40));
            return false;
        }
    }
    return true;
}

/* ---- GetItem ---- */

static void on_item_read(struct dynamodb_request *w, const struct sluice_result *r)
{
    if (r->code != 0) {
        dynamodb_fail_native(w, r);
        return;
    }
    const Sluice__ItemsReply *reply = (const Sluice__ItemsReply *)r->reply;
    json_t *description = item_json(reply->items[0]), *item = item_json(reply->items[1]),
           *response = json_object();
    if (item != NULL) {
        json_object_set_new(response, "Item", item);
    }
    const char *name = table_key_name(description);
    bool fits = name != NULL && json_object_get(json_object_get(w->input, "Key"), name) != NULL;
    if (fits) {
        dynamodb_reply(w, response);
    } else {
        json_decref(response);
        if (name == NULL) {
            fail_table_not_found(w);
        } else {
            dynamodb_fail_invalid(w, "The provided key element does not match the schema");
        }
    }
    json_decref(description);
}

void table_get(struct dynamodb_request *w)
{
    if (!check_supported_parameters(w) || !dynamodb_parse_table(w, w->input, &w->name) ||
        !dynamodb_authorize(w, "GetItem", w->name.table, NULL)) {
        return;
    }
    json_t *key = json_object_get(w->input, "Key");
    const char *text =
        json_string_value(json_object_get(json_object_iter_value(json_object_iter(key)), "S"));
    if (text == NULL || json_object_size(key) != 1) {
        dynamodb_fail_invalid(w, "The provided key element does not match the schema");
        return;
    }
    ProtobufCBinaryData keys[] = {table_key(w->name.table, NULL), table_key(w->name.table, text)};
    Sluice__Items m = SLUICE__ITEMS__INIT;
    m.get = keys;
    m.n_get = ARRAY_LEN(keys);
    m.fresh = true;
    dynamodb_send_items(w, &m, on_item_read);
    table_keys_free(keys, ARRAY_LEN(keys));
}

/* ---- Scan, Query ---- */

/* Returns the index that the request names, or NULL. Sets *unknown if a name was given and the
 * table has no such index. */
static const json_t *find_index(const struct dynamodb_request *w, const json_t *description,
                                bool *unknown)
{
    const char *name = dynamodb_member_string(w, "IndexName");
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

/* Returns a new object with the item's key attributes, those of the table and those of the
 * index. */
static json_t *key_attributes(const json_t *item, const json_t *description, const json_t *index)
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

/* Returns 1 if the item matches the request's conditions, 0 if not, or -1 with a message in `err`.
 * An index contains only items that have all of its key attributes. */
static int item_matches(const struct dynamodb_request *w, const json_t *item, const json_t *index,
                        char err[ERR_MAX])
{
    static const char *const conditions[] = {"KeyConditionExpression", "FilterExpression"};
    const struct expression_placeholders words = {
        json_object_get(w->input, "ExpressionAttributeNames"),
        json_object_get(w->input, "ExpressionAttributeValues")};
    const json_t *schema = json_object_get(index, "KeySchema");
    int wanted = 1;
    for (size_t i = 0; i < json_array_size(schema); i++) {
        const char *name =
            json_string_value(json_object_get(json_array_get(schema, i), "AttributeName"));
        wanted = wanted && name != NULL && json_object_get(item, name) != NULL;
    }
    for (size_t i = 0; i < ARRAY_LEN(conditions); i++) {
        const char *text = dynamodb_member_string(w, conditions[i]);
        int holds = text[0] != '\0' ? expression_holds(text, &words, item, err) : 1;
        if (holds < 0) {
            return holds;
        }
        wanted = wanted && holds;
    }
    return wanted;
}

static void on_page_read(struct dynamodb_request *w, const struct sluice_result *r)
{
    if (r->code != 0) {
        dynamodb_fail_native(w, r);
        return;
    }
    const Sluice__ItemsReply *reply = (const Sluice__ItemsReply *)r->reply;
    json_t *description = item_json(reply->items[0]), *items = json_array(), *last = NULL;
    /* a parallel scan returns all items in segment 0 */
    bool unknown = false, segment = json_integer_value(json_object_get(w->input, "Segment")) > 0;
    const json_t *index = find_index(w, description, &unknown);
    char err[ERR_MAX] = "The table does not have the specified index";
    int wanted = description == NULL || !unknown ? 0 : -1;
    for (size_t i = 1; i < reply->n_items && wanted >= 0 && !segment; i++) {
        json_t *item = item_json(reply->items[i]);
        wanted = item_matches(w, item, index, err);
        if (wanted > 0) {
            json_array_append_new(items, keys_only(index) ? key_attributes(item, description, index)
                                                          : json_incref(item));
        }
        if (reply->more && i + 1 == reply->n_items) {
            last = key_attributes(item, description, NULL);
        }
        json_decref(item);
    }
    if (description == NULL) {
        fail_table_not_found(w);
    } else if (wanted < 0) {
        dynamodb_fail_invalid(w, err);
    } else {
        json_t *response = json_pack("{s:O, s:I, s:I}", "Items", items, "Count",
                                     (json_int_t)json_array_size(items), "ScannedCount",
                                     segment ? (json_int_t)0 : (json_int_t)reply->n_items - 1);
        if (last != NULL) {
            json_object_set(response, "LastEvaluatedKey", last);
        }
        dynamodb_reply(w, response);
    }
    json_decref(last);
    json_decref(items);
    json_decref(description);
}

void table_scan(struct dynamodb_request *w)
{
    const char *index = dynamodb_member_string(w, "IndexName");
    bool query = strcmp(w->c->op->name, "Query") == 0;
    if (!check_supported_parameters(w) || !dynamodb_parse_table(w, w->input, &w->name) ||
        !dynamodb_authorize(w, w->c->op->name, w->name.table, index[0] != '\0' ? index : NULL)) {
        return;
    }
    if (query && dynamodb_member_string(w, "KeyConditionExpression")[0] == '\0') {
        dynamodb_fail_invalid(
            w, "Either the KeyConditions or KeyConditionExpression parameter must be "
               "specified in the request.");
        return;
    }
    const json_t *start = json_object_get(w->input, "ExclusiveStartKey"),
                 *limit = json_object_get(w->input, "Limit");
    const char *after = json_string_value(
        json_object_get(json_object_iter_value(json_object_iter((json_t *)(uintptr_t)start)), "S"));
    if (start != NULL && (after == NULL || json_object_size(start) != 1)) {
        dynamodb_fail_invalid(w, "The provided starting key is invalid");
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
    dynamodb_send_items(w, &m, on_page_read);
    table_keys_free(keys, ARRAY_LEN(keys));
}
