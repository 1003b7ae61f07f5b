/* dynamodb_change.c: PutItem, UpdateItem, DeleteItem and TransactWriteItems, by optimistic
 * concurrency control.
 *
 * 1. Read the items with their versions, and their tables' descriptions. A put learns the name of
 *    the key attribute from the description and then reads again.
 * 2. Evaluate the conditions and compute the new items.
 * 3. Write all items, each on condition that its version is unchanged. On a conflict, go to 1.
 *
 * Each call appends a random marker to the items that it writes. If the outcome of a write is
 * unknown, the items are read again. The marker proves that the write was applied. An unchanged
 * version proves that it was not, and it can no longer be applied once the retry has succeeded. In
 * any other case another client has written since, and the call fails with an unknown outcome. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "proto/base.h"
#include "proto/util/err.h"
#include "server/aws/dynamodb/attributes.h"
#include "server/aws/dynamodb/dynamodb_impl.h"
#include "server/aws/dynamodb/expression.h"
#include "server/shard/items.h"

enum change_kind { CHANGE_PUT, CHANGE_UPDATE, CHANGE_DELETE, CHANGE_CHECK };

struct dynamodb_change {
    enum change_kind kind;
    const json_t *input; /* the part of the request that describes this change */
    struct table_name name;
    char key[TABLE_KEY_MAX]; /* value of the item's key attribute; "" until it is known */
    /* item version as last read; version that the last write attempt expected */
    uint64_t version, tried;
    /* the item as read, and as it is to be written; NULL if there is none */
    json_t *old, *new_item;
    json_t *replaced_item; /* the item as it was before the last write attempt */
    bool marked;           /* the item as read carries this call's marker */
    bool failed;           /* the change's condition is false */
};

static void read_items(struct dynamodb_request *w);

static void free_changes(struct dynamodb_request *w)
{
    for (unsigned i = 0; i < w->n_changes; i++) {
        json_decref(w->changes[i].old);
        json_decref(w->changes[i].new_item);
        json_decref(w->changes[i].replaced_item);
        w->changes[i].old = w->changes[i].new_item = w->changes[i].replaced_item = NULL;
    }
}

/* ---- responses ---- */

static bool is_transaction(const struct dynamodb_request *w)
{
    return strcmp(w->c->op->name, "TransactWriteItems") == 0;
}

static void cancel_transaction(struct dynamodb_request *w)
{
    char err[100 + TABLE_CHANGES_MAX * 30] =
        "Transaction cancelled, please refer cancellation reasons for specific reasons [";
    json_t *reasons = json_array();
    for (unsigned i = 0; i < w->n_changes; i++) {
        const char *code = w->changes[i].failed ? "ConditionalCheckFailed" : "None";
        snprintf(err + strlen(err), sizeof err - strlen(err), "%s%s", i > 0 ? ", " : "", code);
        json_array_append_new(reasons, json_pack("{s:s}", "Code", code));
    }
    snprintf(err + strlen(err), sizeof err - strlen(err), "]");
    dynamodb_fail(w, "TransactionCanceledException", err,
                  json_pack("{s:o}", "CancellationReasons", reasons));
}

static void fail_condition(struct dynamodb_request *w)
{
    if (is_transaction(w)) {
        cancel_transaction(w);
        return;
    }
    bool return_old =
        strcmp(dynamodb_member_string(w, "ReturnValuesOnConditionCheckFailure"), "ALL_OLD") == 0;
    json_t *old = w->changes[0].old;
    dynamodb_fail(w, "ConditionalCheckFailedException", "The conditional request failed",
                  return_old && old != NULL ? json_pack("{s:O}", "Item", old) : NULL);
}

static void send_success(struct dynamodb_request *w)
{
    const char *return_values = dynamodb_member_string(w, "ReturnValues");
    const struct dynamodb_change *x = &w->changes[0];
    json_t *shown = is_transaction(w)                       ? NULL
                    : strcmp(return_values, "ALL_NEW") == 0 ? x->new_item
                    : strcmp(return_values, "ALL_OLD") == 0 ? x->replaced_item
                                                            : NULL;
    json_t *reply = json_object();
    if (shown != NULL) {
        json_object_set(reply, "Attributes", shown);
    }
    dynamodb_reply(w, reply);
}

/* ---- writing ---- */

static void on_written(struct dynamodb_request *w, const struct sluice_result *r)
{
    bool conflict = r->code == 0 && ((const Sluice__ItemsReply *)r->reply)->conflict;
    bool unknown = r->code != 0 && r->outcome == SLUICE_UNKNOWN;
    if (r->code == 0 && !conflict) {
        send_success(w);
    } else if ((conflict || unknown) && w->tries++ < TABLE_TRIES_MAX) {
        w->maybe_written = w->maybe_written || unknown;
        read_items(w);
    } else if (conflict) {
        dynamodb_fail(w, "InternalServerError", "Too many concurrent changes to the item", NULL);
    } else {
        dynamodb_fail_native(w, r);
    }
}

/* Returns the item's JSON followed by the call's marker, as a malloc'ed string. */
static char *encode_marked_item(const struct dynamodb_request *w, const json_t *item)
{
    char *text = json_text(item);
    size_t n = strlen(text);
    text = xrealloc(text, n + WRITE_MARKER_LEN + 1);
    memcpy(text + n, w->mark, WRITE_MARKER_LEN + 1);
    return text;
}

static void write_items(struct dynamodb_request *w)
{
    Sluice__Items__Write *writes = xcalloc(w->n_changes, sizeof *writes),
                         **list = xcalloc(w->n_changes, sizeof *list);
    char **texts = xcalloc(w->n_changes, sizeof *texts);
    bool small = true;
    for (unsigned i = 0; i < w->n_changes; i++) {
        struct dynamodb_change *x = &w->changes[i];
        Sluice__Items__Write *one = list[i] = &writes[i];
        x->tried = x->version;
        json_decref(x->replaced_item);
        x->replaced_item = json_incref(x->old);
        sluice__items__write__init(one);
        one->key = table_key(x->name.table, x->key);
        one->expected = x->version;
        one->check = x->kind == CHANGE_CHECK;
        one->remove = x->kind == CHANGE_DELETE;
        if (x->kind <= CHANGE_UPDATE) {
            texts[i] = encode_marked_item(w, x->new_item);
            one->value = (ProtobufCBinaryData){strlen(texts[i]), (uint8_t *)texts[i]};
            small = small && one->value.len <= ITEM_VALUE_MAX;
        }
    }
    Sluice__Items m = SLUICE__ITEMS__INIT;
    m.writes = list;
    m.n_writes = w->n_changes;
    if (small) {
        dynamodb_send_items(w, &m, on_written);
    } else {
        dynamodb_fail_invalid(w, "Item size has exceeded the maximum allowed size");
    }
    for (unsigned i = 0; i < m.n_writes; i++) {
        free(writes[i].key.data);
        free(texts[i]);
    }
    free(texts);
    free(list);
    free(writes);
}

/* ---- conditions and new values ---- */

static const char *member_string(const json_t *o, const char *member)
{
    return json_string_value(json_object_get(o, member));
}

/* Evaluates the change's conditions against the item as read and sets x->failed. Returns false and
 * fills `err` if they are malformed. */
static bool evaluate_conditions(struct dynamodb_change *x, char err[ERR_MAX])
{
    const struct expression_placeholders words = {
        json_object_get(x->input, "ExpressionAttributeNames"),
        json_object_get(x->input, "ExpressionAttributeValues")};
    const char *condition = member_string(x->input, "ConditionExpression");
    int holds = expected_holds(json_object_get(x->input, "Expected"), x->old, err);
    if (holds >= 0 && condition != NULL) {
        int more = expression_holds(condition, &words, x->old, err);
        holds = more < 0 ? more : holds && more;
    }
    x->failed = holds == 0;
    return holds >= 0;
}

/* Computes x->wanted, the item to write. Returns false and fills `err` if the update is
 * malformed. */
static bool build_new_item(struct dynamodb_change *x, char err[ERR_MAX])
{
    const struct expression_placeholders words = {
        json_object_get(x->input, "ExpressionAttributeNames"),
        json_object_get(x->input, "ExpressionAttributeValues")};
    json_t *key = json_object_get(x->input, "Key");
    const char *update = member_string(x->input, "UpdateExpression");
    json_decref(x->new_item);
    x->new_item = NULL;
    if (x->kind == CHANGE_PUT) {
        x->new_item = json_incref(json_object_get(x->input, "Item"));
    }
    if (x->kind != CHANGE_UPDATE) {
        return true;
    }
    x->new_item = x->old != NULL ? json_copy(x->old) : json_object();
    if (updates_apply(json_object_get(x->input, "AttributeUpdates"), x->new_item, err) != 0 ||
        (update != NULL && expression_update(update, &words, x->new_item, err) != 0)) {
        return false;
    }
    json_object_update(x->new_item, key);
    return true;
}

/* What a reread shows about a write whose outcome was unknown. */
enum outcome { OUTCOME_DONE, OUTCOME_NOT_DONE, OUTCOME_UNKNOWN };
static enum outcome outcome_of(const struct dynamodb_request *w)
{
    bool same = true;
    for (unsigned i = 0; i < w->n_changes; i++) {
        const struct dynamodb_change *x = &w->changes[i];
        if (x->marked || (w->n_changes == 1 && x->kind == CHANGE_DELETE && x->version == 0)) {
            return OUTCOME_DONE;
        }
        same = same && x->version == x->tried;
    }
    return same ? OUTCOME_NOT_DONE : OUTCOME_UNKNOWN;
}

static void evaluate_and_write(struct dynamodb_request *w)
{
    char err[ERR_MAX];
    bool failed = false;
    enum outcome before = w->maybe_written ? outcome_of(w) : OUTCOME_NOT_DONE;
    if (before == OUTCOME_DONE) {
        send_success(w);
        return;
    }
    if (before == OUTCOME_UNKNOWN) {
        dynamodb_fail(w, "InternalServerError", "It is not known whether the item was written",
                      NULL);
        return;
    }
    for (unsigned i = 0; i < w->n_changes; i++) {
        struct dynamodb_change *x = &w->changes[i];
        if (!evaluate_conditions(x, err) || !build_new_item(x, err)) {
            dynamodb_fail_invalid(w, err);
            return;
        }
        failed = failed || x->failed;
    }
    if (failed) {
        fail_condition(w);
    } else {
        write_items(w);
    }
}

/* ---- reading ---- */

static bool set_key(struct dynamodb_change *x, const json_t *attributes, const char *name)
{
    const char *key = json_string_value(json_object_get(json_object_get(attributes, name), "S"));
    size_t n = key != NULL ? strlen(key) : 0;
    if (n == 0 || n + strlen(x->name.table) + 4 > ITEM_KEY_MAX) {
        return false;
    }
    snprintf(x->key, sizeof x->key, "%s", key);
    return true;
}

static bool has_mark(const struct dynamodb_request *w, const Sluice__Item *it)
{
    return it->value.len > WRITE_MARKER_LEN &&
           memcmp(it->value.data + it->value.len - WRITE_MARKER_LEN, w->mark, WRITE_MARKER_LEN) ==
               0;
}

/* Handles the read reply, which has for each change the table's description and, if the key was
 * known, the item. */
static void on_read(struct dynamodb_request *w, const struct sluice_result *r)
{
    if (r->code != 0) {
        dynamodb_fail_native(w, r);
        return;
    }
    const Sluice__ItemsReply *reply = (const Sluice__ItemsReply *)r->reply;
    bool again = false;
    size_t at = 0;
    for (unsigned i = 0; i < w->n_changes; i++) {
        struct dynamodb_change *x = &w->changes[i];
        json_t *description = item_json(reply->items[at++]);
        const char *name = table_key_name(description);
        const json_t *attributes =
            json_object_get(x->input, x->kind == CHANGE_PUT ? "Item" : "Key");
        if (x->key[0] != '\0') {
            json_decref(x->old);
            x->version = reply->items[at]->version;
            x->marked = has_mark(w, reply->items[at]);
            x->old = item_json(reply->items[at++]);
        } else {
            again = true;
        }
        bool there = name != NULL, fits = there && set_key(x, attributes, name);
        json_decref(description);
        if (!fits) {
            if (there) {
                dynamodb_fail_invalid(w, "The provided key element does not match the schema");
            } else {
                dynamodb_fail(w, "ResourceNotFoundException", "Requested resource not found", NULL);
            }
            return;
        }
    }
    if (again) {
        read_items(w);
    } else {
        evaluate_and_write(w);
    }
}

static void read_items(struct dynamodb_request *w)
{
    ProtobufCBinaryData *keys = xcalloc(2 * w->n_changes, sizeof *keys);
    size_t n = 0;
    for (unsigned i = 0; i < w->n_changes; i++) {
        const struct dynamodb_change *x = &w->changes[i];
        keys[n++] = table_key(x->name.table, NULL);
        if (x->key[0] != '\0') {
            keys[n++] = table_key(x->name.table, x->key);
        }
    }
    Sluice__Items m = SLUICE__ITEMS__INIT;
    m.get = keys;
    m.n_get = n;
    m.fresh = true;
    dynamodb_send_items(w, &m, on_read);
    table_keys_free(keys, n);
    free(keys);
}

/* ---- inputs ---- */

/* Takes the key from the first attribute of `Key`, so that the item can be read together with the
 * table's description. */
static void guess_key(struct dynamodb_change *x)
{
    const json_t *key = json_object_get(x->input, "Key");
    void *first = json_object_iter((json_t *)(uintptr_t)key);
    if (x->kind != CHANGE_PUT && first != NULL) {
        set_key(x, key, json_object_iter_key(first));
    }
}

static bool init_change(struct dynamodb_request *w, struct dynamodb_change *x, const json_t *input,
                        const char *operation)
{
    static const char *const operations[] = {[CHANGE_PUT] = "PutItem",
                                             [CHANGE_UPDATE] = "UpdateItem",
                                             [CHANGE_DELETE] = "DeleteItem",
                                             [CHANGE_CHECK] = "ConditionCheckItem"};
    x->input = input;
    while (strcmp(operations[x->kind], operation) != 0) {
        x->kind++;
    }
    if (!dynamodb_parse_table(w, input, &x->name) ||
        !dynamodb_authorize(w, operation, x->name.table, NULL)) {
        return false;
    }
    if (strcmp(x->name.stream, w->changes[0].name.stream) != 0) {
        dynamodb_fail_invalid(w, "A transaction can change the tables of one application only");
        return false;
    }
    bool ok = x->kind == CHANGE_PUT ? attributes_ok(json_object_get(input, "Item"))
                                    : attributes_ok(json_object_get(input, "Key"));
    if (!ok) {
        dynamodb_fail_invalid(
            w, "Supplied AttributeValue is empty or malformed: it must contain exactly "
               "one of the supported datatypes");
        return false;
    }
    guess_key(x);
    return true;
}

static const char *transaction_entry_operation(const json_t *entry, const json_t **input)
{
    static const char *const parts[][2] = {{"Put", "PutItem"},
                                           {"Update", "UpdateItem"},
                                           {"Delete", "DeleteItem"},
                                           {"ConditionCheck", "ConditionCheckItem"}};
    for (size_t i = 0; i < ARRAY_LEN(parts); i++) {
        *input = json_object_get(entry, parts[i][0]);
        if (*input != NULL) {
            return parts[i][1];
        }
    }
    return NULL;
}

void table_change(struct dynamodb_request *w)
{
    const json_t *all = json_object_get(w->input, "TransactItems");
    size_t n = is_transaction(w) ? json_array_size(all) : 1;
    if (n == 0 || n > TABLE_CHANGES_MAX) {
        dynamodb_fail_invalid(w, "TransactItems must have 1 to 100 entries");
        return;
    }
    uint8_t random[WRITE_MARKER_LEN / 2];
    env_random(w->c->k->env, random, sizeof random);
    *hex_write(w->mark, random, sizeof random) = '\0';
    w->cleanup = free_changes;
    w->changes = call_room(w->c, n * sizeof *w->changes);
    if (w->changes == NULL) { /* the call has been failed */
        json_decref(w->input);
        return;
    }
    for (size_t i = 0; i < n; i++) {
        const json_t *input = w->input;
        const char *operation = is_transaction(w)
                                    ? transaction_entry_operation(json_array_get(all, i), &input)
                                    : w->c->op->name;
        if (operation == NULL) {
            dynamodb_fail_invalid(
                w, "TransactItems can only contain one of Check, Put, Update or Delete");
            return;
        }
        if (!init_change(w, &w->changes[i], input, operation)) {
            return;
        }
        w->n_changes++;
    }
    w->name = w->changes[0].name;
    read_items(w);
}
