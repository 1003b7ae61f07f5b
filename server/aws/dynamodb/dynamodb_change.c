/* dynamodb_change.c: PutItem, UpdateItem, DeleteItem, and several of them at once (TransactWriteItems).
 *
 *   READ    the items, with their versions, and their tables' descriptions; a put learns from these which attribute is the key, and reads once more
 *   JUDGE   conditions; what the items become
 *   WRITE   all of them, each if it still has the version that was read; else READ again
 *
 * Each call has a random mark, which stands behind the items that it writes. If the outcome of a write is unknown, an item with this mark tells that it was carried out; one with its
 * old version, that it was not, and cannot be any more once the next write has succeeded. Otherwise others have written since, and the client is told that it is not known. */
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

struct change {
    enum change_kind kind;
    const json_t *input; /* its part of the request */
    struct table_name name;
    char key[TABLE_KEY_MAX]; /* "": not known yet */
    uint64_t version, tried; /* as read; as the last write expected it */
    json_t *old, *wanted;    /* the item; NULL: none */
    json_t *before;          /* the last write */
    bool marked;             /* this call wrote what was read */
    bool failed;             /* its condition does not hold */
};

static void read_items(struct work *w);

static void forget(struct work *w)
{
    for (unsigned i = 0; i < w->n_changes; i++) {
        json_decref(w->changes[i].old);
        json_decref(w->changes[i].wanted);
        json_decref(w->changes[i].before);
        w->changes[i].old = w->changes[i].wanted = w->changes[i].before = NULL;
    }
}

/* ---- answers ---- */

static bool is_transaction(const struct work *w)
{
    return strcmp(w->c->op->name, "TransactWriteItems") == 0;
}

static void refuse_all(struct work *w)
{
    char why[100 + TABLE_CHANGES_MAX * 30] =
        "Transaction cancelled, please refer cancellation reasons for specific reasons [";
    json_t *reasons = json_array();
    for (unsigned i = 0; i < w->n_changes; i++) {
        const char *code = w->changes[i].failed ? "ConditionalCheckFailed" : "None";
        snprintf(why + strlen(why), sizeof why - strlen(why), "%s%s", i > 0 ? ", " : "", code);
        json_array_append_new(reasons, json_pack("{s:s}", "Code", code));
    }
    snprintf(why + strlen(why), sizeof why - strlen(why), "]");
    work_fail(w, "TransactionCanceledException", why,
              json_pack("{s:o}", "CancellationReasons", reasons));
}

static void refuse(struct work *w)
{
    if (is_transaction(w)) {
        refuse_all(w);
        return;
    }
    bool told = strcmp(work_text(w, "ReturnValuesOnConditionCheckFailure"), "ALL_OLD") == 0;
    json_t *old = w->changes[0].old;
    work_fail(w, "ConditionalCheckFailedException", "The conditional request failed",
              told && old != NULL ? json_pack("{s:O}", "Item", old) : NULL);
}

static void succeed(struct work *w)
{
    const char *wish = work_text(w, "ReturnValues");
    const struct change *x = &w->changes[0];
    json_t *shown = is_transaction(w)              ? NULL
                    : strcmp(wish, "ALL_NEW") == 0 ? x->wanted
                    : strcmp(wish, "ALL_OLD") == 0 ? x->before
                                                   : NULL;
    json_t *reply = json_object();
    if (shown != NULL) {
        json_object_set(reply, "Attributes", shown);
    }
    work_reply(w, reply);
}

/* ---- writing ---- */

static void written(struct work *w, const struct sluice_result *r)
{
    bool conflict = r->code == 0 && ((const Sluice__ItemsReply *)r->reply)->conflict;
    bool unknown = r->code != 0 && r->outcome == SLUICE_UNKNOWN;
    if (r->code == 0 && !conflict) {
        succeed(w);
    } else if ((conflict || unknown) && w->tries++ < TABLE_TRIES_MAX) {
        w->maybe = w->maybe || unknown;
        read_items(w);
    } else if (conflict) {
        work_fail(w, "InternalServerError", "Others change the item again and again", NULL);
    } else {
        work_error(w, r);
    }
}

/* The item's JSON, and the mark behind it. */
static char *marked_text(const struct work *w, const json_t *item)
{
    char *text = json_text(item);
    size_t n = strlen(text);
    text = xrealloc(text, n + MARK + 1);
    memcpy(text + n, w->mark, MARK + 1);
    return text;
}

static void write_items(struct work *w)
{
    Sluice__Items__Write *writes = xcalloc(w->n_changes, sizeof *writes),
                         **list = xcalloc(w->n_changes, sizeof *list);
    char **texts = xcalloc(w->n_changes, sizeof *texts);
    bool small = true;
    for (unsigned i = 0; i < w->n_changes; i++) {
        struct change *x = &w->changes[i];
        Sluice__Items__Write *one = list[i] = &writes[i];
        x->tried = x->version;
        json_decref(x->before);
        x->before = json_incref(x->old);
        sluice__items__write__init(one);
        one->key = table_key(x->name.table, x->key);
        one->expected = x->version;
        one->check = x->kind == CHANGE_CHECK;
        one->remove = x->kind == CHANGE_DELETE;
        if (x->kind <= CHANGE_UPDATE) {
            texts[i] = marked_text(w, x->wanted);
            one->value = (ProtobufCBinaryData){strlen(texts[i]), (uint8_t *)texts[i]};
            small = small && one->value.len <= ITEM_VALUE_MAX;
        }
    }
    Sluice__Items m = SLUICE__ITEMS__INIT;
    m.writes = list;
    m.n_writes = w->n_changes;
    if (small) {
        work_items(w, &m, written);
    } else {
        work_invalid(w, "Item size has exceeded the maximum allowed size");
    }
    for (unsigned i = 0; i < m.n_writes; i++) {
        free(writes[i].key.data);
        free(texts[i]);
    }
    free(texts);
    free(list);
    free(writes);
}

/* ---- judging ---- */

static const char *text_in(const json_t *o, const char *member)
{
    return json_string_value(json_object_get(o, member));
}

/* Sets x->failed. False: malformed, and why. */
static bool judge(struct change *x, char why[ERR_MAX])
{
    const struct expression_words words = {json_object_get(x->input, "ExpressionAttributeNames"),
                                           json_object_get(x->input, "ExpressionAttributeValues")};
    const char *condition = text_in(x->input, "ConditionExpression");
    int holds = expected_holds(json_object_get(x->input, "Expected"), x->old, why);
    if (holds >= 0 && condition != NULL) {
        int more = expression_holds(condition, &words, x->old, why);
        holds = more < 0 ? more : holds && more;
    }
    x->failed = holds == 0;
    return holds >= 0;
}

/* What the item becomes. */
static bool make(struct change *x, char why[ERR_MAX])
{
    const struct expression_words words = {json_object_get(x->input, "ExpressionAttributeNames"),
                                           json_object_get(x->input, "ExpressionAttributeValues")};
    json_t *key = json_object_get(x->input, "Key");
    const char *update = text_in(x->input, "UpdateExpression");
    json_decref(x->wanted);
    x->wanted = NULL;
    if (x->kind == CHANGE_PUT) {
        x->wanted = json_incref(json_object_get(x->input, "Item"));
    }
    if (x->kind != CHANGE_UPDATE) {
        return true;
    }
    x->wanted = x->old != NULL ? json_copy(x->old) : json_object();
    if (updates_apply(json_object_get(x->input, "AttributeUpdates"), x->wanted, why) != 0 ||
        (update != NULL && expression_update(update, &words, x->wanted, why) != 0)) {
        return false;
    }
    json_object_update(x->wanted, key);
    return true;
}

/* After a write whose outcome is unknown. */
enum outcome { OUTCOME_DONE, OUTCOME_NOT_DONE, OUTCOME_LOST };
static enum outcome outcome_of(const struct work *w)
{
    bool same = true;
    for (unsigned i = 0; i < w->n_changes; i++) {
        const struct change *x = &w->changes[i];
        if (x->marked || (w->n_changes == 1 && x->kind == CHANGE_DELETE && x->version == 0)) {
            return OUTCOME_DONE;
        }
        same = same && x->version == x->tried;
    }
    return same ? OUTCOME_NOT_DONE : OUTCOME_LOST;
}

static void decide(struct work *w)
{
    char why[ERR_MAX];
    bool failed = false;
    enum outcome before = w->maybe ? outcome_of(w) : OUTCOME_NOT_DONE;
    if (before == OUTCOME_DONE) {
        succeed(w);
        return;
    }
    if (before == OUTCOME_LOST) {
        work_fail(w, "InternalServerError", "It is not known whether the item was written", NULL);
        return;
    }
    for (unsigned i = 0; i < w->n_changes; i++) {
        struct change *x = &w->changes[i];
        if (!judge(x, why) || !make(x, why)) {
            work_invalid(w, why);
            return;
        }
        failed = failed || x->failed;
    }
    if (failed) {
        refuse(w);
    } else {
        write_items(w);
    }
}

/* ---- reading ---- */

static bool take_key(struct change *x, const json_t *attributes, const char *name)
{
    const char *key = json_string_value(json_object_get(json_object_get(attributes, name), "S"));
    size_t n = key != NULL ? strlen(key) : 0;
    if (n == 0 || n + strlen(x->name.table) + 4 > ITEM_KEY_MAX) {
        return false;
    }
    snprintf(x->key, sizeof x->key, "%s", key);
    return true;
}

static bool has_mark(const struct work *w, const Sluice__Item *it)
{
    return it->value.len > MARK &&
           memcmp(it->value.data + it->value.len - MARK, w->mark, MARK) == 0;
}

/* For each change its table's description and, if its key is known, its item. */
static void were_read(struct work *w, const struct sluice_result *r)
{
    if (r->code != 0) {
        work_error(w, r);
        return;
    }
    const Sluice__ItemsReply *reply = (const Sluice__ItemsReply *)r->reply;
    bool again = false;
    size_t at = 0;
    for (unsigned i = 0; i < w->n_changes; i++) {
        struct change *x = &w->changes[i];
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
        bool there = name != NULL, fits = there && take_key(x, attributes, name);
        json_decref(description);
        if (!fits) {
            if (there) {
                work_invalid(w, "The provided key element does not match the schema");
            } else {
                work_fail(w, "ResourceNotFoundException", "Requested resource not found", NULL);
            }
            return;
        }
    }
    if (again) {
        read_items(w);
    } else {
        decide(w);
    }
}

static void read_items(struct work *w)
{
    ProtobufCBinaryData *keys = xcalloc(2 * w->n_changes, sizeof *keys);
    size_t n = 0;
    for (unsigned i = 0; i < w->n_changes; i++) {
        const struct change *x = &w->changes[i];
        keys[n++] = table_key(x->name.table, NULL);
        if (x->key[0] != '\0') {
            keys[n++] = table_key(x->name.table, x->key);
        }
    }
    Sluice__Items m = SLUICE__ITEMS__INIT;
    m.get = keys;
    m.n_get = n;
    m.fresh = true;
    work_items(w, &m, were_read);
    table_keys_free(keys, n);
    free(keys);
}

/* ---- inputs ---- */

/* The only attribute of `Key`, before the table's description says its name. */
static void guess_key(struct change *x)
{
    const json_t *key = json_object_get(x->input, "Key");
    void *first = json_object_iter((json_t *)(uintptr_t)key);
    if (x->kind != CHANGE_PUT && first != NULL) {
        take_key(x, key, json_object_iter_key(first));
    }
}

static bool begin(struct work *w, struct change *x, const json_t *input, const char *operation)
{
    static const char *const operations[] = {[CHANGE_PUT] = "PutItem",
                                             [CHANGE_UPDATE] = "UpdateItem",
                                             [CHANGE_DELETE] = "DeleteItem",
                                             [CHANGE_CHECK] = "ConditionCheckItem"};
    x->input = input;
    while (strcmp(operations[x->kind], operation) != 0) {
        x->kind++;
    }
    if (!work_table(w, input, &x->name) || !work_may(w, operation, x->name.table, NULL)) {
        return false;
    }
    if (strcmp(x->name.stream, w->changes[0].name.stream) != 0) {
        work_invalid(w, "A transaction can change the tables of one application only");
        return false;
    }
    bool ok = x->kind == CHANGE_PUT ? attributes_ok(json_object_get(input, "Item"))
                                    : attributes_ok(json_object_get(input, "Key"));
    if (!ok) {
        work_invalid(w, "Supplied AttributeValue is empty or malformed: it must contain exactly "
                        "one of the supported datatypes");
        return false;
    }
    guess_key(x);
    return true;
}

static const char *part_of(const json_t *entry, const json_t **input)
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

void table_change(struct work *w)
{
    const json_t *all = json_object_get(w->input, "TransactItems");
    size_t n = is_transaction(w) ? json_array_size(all) : 1;
    if (n == 0 || n > TABLE_CHANGES_MAX) {
        work_invalid(w, "TransactItems has 1 to 100 entries");
        return;
    }
    uint8_t random[MARK / 2];
    env_random(w->c->k->env, random, sizeof random);
    *hex_write(w->mark, random, sizeof random) = '\0';
    w->forget = forget;
    w->changes = call_room(w->c, n * sizeof *w->changes);
    if (w->changes == NULL) { /* answered */
        json_decref(w->input);
        return;
    }
    for (size_t i = 0; i < n; i++) {
        const json_t *input = w->input;
        const char *operation =
            is_transaction(w) ? part_of(json_array_get(all, i), &input) : w->c->op->name;
        if (operation == NULL) {
            work_invalid(w, "TransactItems can only contain one of Check, Put, Update or Delete");
            return;
        }
        if (!begin(w, &w->changes[i], input, operation)) {
            return;
        }
        w->n_changes++;
    }
    w->name = w->changes[0].name;
    read_items(w);
}
