/* dynamodb_change.c: applies a change set by optimistic concurrency control.
 *
 * 1. Read the items with their versions, and their tables' definitions. If a key could not be
 *    encoded without the definition, read again.
 * 2. Evaluate the conditions and compute the new items.
 * 3. Write all items on condition that they and the definitions are unchanged. On a conflict, go
 *    to 1.
 *
 * Each call appends a random marker to the items that it writes. If the outcome of a write is
 * unknown, the items are read again. The marker proves that the write was applied. An unchanged
 * version proves that it was not, and it can no longer be applied once the retry has succeeded. In
 * any other case another client has written since, and the call fails with an unknown outcome.
 *
 * With a ClientRequestToken, the marker is the request's hash plus the time in seconds. A repeated
 * request thus recognizes its own write on any node, until all of its items are overwritten. */
#include "server/aws/dynamodb/dynamodb_change.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "proto/base.h"
#include "proto/md5.h"
#include "server/shard/items.h"

enum { TOKEN_LIFETIME_S = 600 };

static void read_items(struct dynamodb_request *w);

/* ---- writing ---- */

static void on_written(struct dynamodb_request *w, const struct sluice_result *r)
{
    struct change_set *set = w->state;
    bool conflict = r->code == 0 && ((const Sluice__ItemsReply *)r->reply)->conflict;
    bool unknown = r->code != 0 && r->outcome == SLUICE_UNKNOWN;
    if (r->code == 0 && !conflict) {
        set->respond(w, false);
    } else if ((conflict || unknown) && w->tries++ < TABLE_TRIES_MAX) {
        set->maybe_written |= unknown;
        read_items(w);
    } else if (conflict) {
        dynamodb_fail(w, "InternalServerError", "Too many concurrent changes to the item", NULL);
    } else {
        dynamodb_fail_native(w, r);
    }
}

static void write_items(struct dynamodb_request *w)
{
    struct change_set *set = w->state;
    Sluice__Items m = SLUICE__ITEMS__INIT;
    for (size_t i = 0; i < set->n_tables; i++) {
        const struct changed_table *t = &set->tables[i];
        dynamodb_add_write(&m, table_key(t->name.table, NULL), t->version)->check = true;
    }
    for (size_t i = 0; i < set->n; i++) {
        struct dynamodb_change *x = &set->changes[i];
        Sluice__Items__Write *write =
            dynamodb_add_write(&m, table_key(x->table->name.table, &x->key), x->version);
        x->tried = x->version;
        json_decref(x->replaced_item);
        x->replaced_item = json_incref(x->old);
        write->check = x->kind == CHANGE_CHECK;
        write->remove = x->kind == CHANGE_DELETE;
        if (x->kind <= CHANGE_UPDATE) {
            write->value = table_value(x->new_item, set->marker);
        }
    }
    dynamodb_send_items(w, &m, on_written);
}

/* ---- conditions and new values ---- */

/* Computes the item that a put or an update writes, and adds its size to *bytes. */
static bool build_new_item(struct dynamodb_change *x, size_t *bytes, char err[ERR_MAX])
{
    const struct key_schema key = key_schema_of(x->table->definition, NULL);
    json_t *base = x->kind == CHANGE_UPDATE && x->old != NULL ? x->old : x->attributes;
    json_decref(x->new_item);
    x->new_item =
        expression_update(x->kind == CHANGE_UPDATE ? x->expressions.update : NULL, base, err);
    if (x->new_item == NULL) {
        return false;
    }
    for (size_t i = 0; i < key.n; i++) {
        if (!json_equal(json_object_get(x->new_item, key.names[i]),
                        json_object_get(x->attributes, key.names[i]))) {
            return err_fail(err,
                            INVALID_PARAMETER
                            "Cannot update attribute %s. This attribute is part of the key",
                            key.names[i]);
        }
    }
    size_t size = json_dumpb(x->new_item, NULL, 0, JSON_COMPACT) + WRITE_MARKER_LEN;
    *bytes += size;
    if (size > ITEM_VALUE_MAX || *bytes > ITEMS_ENTRY_MAX) {
        return err_fail(err, "Item size has exceeded the maximum allowed size");
    }
    return key_check_indexes(x->table->definition, x->new_item, x->old, err);
}

/* What a read shows about earlier attempts of the write. */
enum outcome { OUTCOME_DONE, OUTCOME_NOT_DONE, OUTCOME_UNKNOWN };
static enum outcome outcome_of(const struct change_set *set)
{
    bool same = true;
    for (size_t i = 0; i < set->n; i++) {
        const struct dynamodb_change *x = &set->changes[i];
        if (x->marked ||
            (set->maybe_written && set->n == 1 && x->kind == CHANGE_DELETE && x->version == 0)) {
            return OUTCOME_DONE;
        }
        same = same && x->version == x->tried;
    }
    return same || !set->maybe_written ? OUTCOME_NOT_DONE : OUTCOME_UNKNOWN;
}

static void evaluate_and_write(struct dynamodb_request *w)
{
    struct change_set *set = w->state;
    char err[ERR_MAX];
    bool failed = false;
    size_t bytes = 0;
    for (size_t i = 0; i < set->n; i++) {
        struct dynamodb_change *x = &set->changes[i];
        x->failed = !expression_holds(x->expressions.condition, x->old);
        failed |= x->failed;
        if (!x->failed && x->kind <= CHANGE_UPDATE && !build_new_item(x, &bytes, err)) {
            dynamodb_fail_invalid(w, err);
            return;
        }
    }
    if (failed) {
        set->respond(w, true);
    } else {
        write_items(w);
    }
}

/* ---- reading ---- */

static bool key_fits(const struct dynamodb_change *x)
{
    return sizeof(LEASE_TABLE_KEYS "/") + strlen(x->table->name.table) + x->key.len <= ITEM_KEY_MAX;
}

/* Encodes the change's key by its table's definition. Sets *changed if another key was read. */
static bool resolve_key(struct dynamodb_change *x, bool *changed, char err[ERR_MAX])
{
    const struct key_schema schema = key_schema_of(x->table->definition, NULL);
    bool valid = key_check(&schema, x->attributes, err);
    if (x->kind != CHANGE_PUT && (!valid || json_object_size(x->attributes) != schema.n)) {
        return err_fail(err, "The provided key element does not match the schema");
    }
    if (!valid) {
        return false;
    }
    struct strbuf key = {0};
    key_encode(&schema, x->attributes, false, &key);
    *changed |= attribute_bytes_compare(&key, &x->key) != 0;
    strbuf_free(&x->key);
    x->key = key;
    return key_fits(x) ||
           err_fail(err, INVALID_PARAMETER "The key and the table's name exceed 2044 bytes");
}

static bool resolve_keys(struct change_set *set, bool *changed, char err[ERR_MAX])
{
    for (struct dynamodb_change *x = set->changes; x < set->changes + set->n; x++) {
        if (!resolve_key(x, changed, err)) {
            return false;
        }
        for (const struct dynamodb_change *other = set->changes; other < x; other++) {
            if (other->table == x->table && attribute_bytes_compare(&other->key, &x->key) == 0) {
                return err_fail(err, "Provided list of item keys contains duplicates");
            }
        }
    }
    return true;
}

static bool has_own_marker(const struct change_set *set, const Sluice__Item *it)
{
    char marker[WRITE_MARKER_LEN + 1] = "";
    if (it->value.len > WRITE_MARKER_LEN) {
        memcpy(marker, it->value.data + it->value.len - WRITE_MARKER_LEN, WRITE_MARKER_LEN);
    }
    int64_t age_s = (int64_t)(strtoull(set->marker, NULL, 16) - strtoull(marker, NULL, 16));
    int64_t limit_s = set->has_token ? TOKEN_LIFETIME_S : 0;
    return age_s >= -limit_s && age_s <= limit_s;
}

/* Decodes the reply of read_items(). Fails the request and returns false if a table is missing. */
static bool load_items(struct dynamodb_request *w, const Sluice__ItemsReply *reply)
{
    struct change_set *set = w->state;
    for (size_t i = 0; i < set->n_tables; i++) {
        struct changed_table *t = &set->tables[i];
        w->name = t->name;
        if (!dynamodb_load_definition(w, reply->items[i], false)) {
            return false;
        }
        json_decref(t->definition);
        t->definition = json_incref(w->definition);
        t->version = w->definition_version;
    }
    for (size_t i = 0; i < set->n; i++) {
        struct dynamodb_change *x = &set->changes[i];
        const Sluice__Item *it = reply->items[set->n_tables + i];
        json_decref(x->old);
        x->old = item_json(it);
        x->version = it->version;
        x->marked = has_own_marker(set, it);
    }
    return true;
}

/* A write that may have been applied was authorized, and must not be reported as denied. */
static bool authorize_changes(struct dynamodb_request *w)
{
    const struct change_set *set = w->state;
    for (size_t i = 0; i < set->n && !set->maybe_written; i++) {
        const struct dynamodb_change *x = &set->changes[i];
        dynamodb_set_action(w, x->operation, x->table->name.table, NULL);
        if (!dynamodb_authorize(w, x->table->definition)) {
            return false;
        }
    }
    return true;
}

static void on_read(struct dynamodb_request *w, const struct sluice_result *r)
{
    struct change_set *set = w->state;
    const Sluice__ItemsReply *reply = dynamodb_items_reply(w, r);
    if (reply == NULL || !load_items(w, reply) || !authorize_changes(w)) {
        return;
    }
    enum outcome before = outcome_of(set);
    bool keys_changed = false;
    char err[ERR_MAX];
    if (before == OUTCOME_UNKNOWN) {
        dynamodb_fail(w, "InternalServerError", "It is not known whether the item was written",
                      NULL);
    } else if (!resolve_keys(set, &keys_changed, err)) {
        dynamodb_fail_invalid(w, err);
    } else if (keys_changed) {
        read_items(w);
    } else if (before == OUTCOME_DONE || set->changes[0].kind == CHANGE_GET) {
        set->respond(w, false);
    } else {
        evaluate_and_write(w);
    }
}

static void read_items(struct dynamodb_request *w)
{
    const struct change_set *set = w->state;
    Sluice__Items m = SLUICE__ITEMS__INIT;
    for (size_t i = 0; i < set->n_tables; i++) {
        dynamodb_add_read(&m, table_key(set->tables[i].name.table, NULL));
    }
    for (size_t i = 0; i < set->n; i++) {
        dynamodb_add_read(&m, table_key(set->changes[i].table->name.table, &set->changes[i].key));
    }
    dynamodb_send_items(w, &m, on_read);
}

/* ---- building a set ---- */

static void free_change_set(struct dynamodb_request *w)
{
    struct change_set *set = w->state;
    for (size_t i = 0; i < set->n_tables; i++) {
        json_decref(set->tables[i].definition);
    }
    for (size_t i = 0; i < set->n; i++) {
        struct dynamodb_change *x = &set->changes[i];
        expressions_free(&x->expressions);
        strbuf_free(&x->key);
        json_decref(x->old);
        json_decref(x->new_item);
        json_decref(x->replaced_item);
    }
    free(set->changes);
}

void change_set_begin(struct dynamodb_request *w,
                      void (*respond)(struct dynamodb_request *w, bool failed))
{
    struct change_set *set = w->state = xcalloc(1, sizeof *set);
    uint8_t random[WRITE_MARKER_LEN / 2];
    env_random(w->c->k->env, random, sizeof random);
    *hex_write(set->marker, random, sizeof random) = '\0';
    set->respond = respond;
    w->cleanup = free_change_set;
}

void change_set_use_token(struct dynamodb_request *w)
{
    struct change_set *set = w->state;
    char *request = json_dumps(w->input, JSON_COMPACT | JSON_SORT_KEYS);
    uint8_t hash[16];
    sluice_assert(request != NULL);
    md5(request, strlen(request), hash);
    free(request);
    snprintf(set->marker, sizeof set->marker, "%016" PRIx64,
             get_u64(hash) + env_wall_ms(w->c->k->env) / 1000);
    set->has_token = true;
}

/* Returns the set's entry for a table, or NULL if the table is in another application. */
static struct changed_table *enter_table(struct change_set *set, const struct table_name *name)
{
    for (size_t i = 0; i < set->n_tables; i++) {
        if (strcmp(set->tables[i].name.stream, name->stream) != 0) {
            return NULL;
        }
        if (strcmp(set->tables[i].name.table, name->table) == 0) {
            return &set->tables[i];
        }
    }
    sluice_assert(set->n_tables < LEASE_TABLES_MAX);
    set->tables[set->n_tables].name = *name;
    return &set->tables[set->n_tables++];
}

/* Assumes that a key lists its partition key first, which usually saves the second read. */
static void guess_key(struct dynamodb_change *x)
{
    size_t remaining = json_object_size(x->attributes);
    const char *name;
    json_t *value;
    json_object_foreach(x->attributes, name, value)
    {
        key_encode_part(value, --remaining > 0, &x->key);
    }
}

bool change_set_add(struct dynamodb_request *w, const char *operation,
                    const struct dynamodb_change *change)
{
    struct change_set *set = w->state;
    char err[ERR_MAX];
    if (!dynamodb_use_table(w, operation, change->table_as_named, NULL)) {
        return false;
    }
    struct changed_table *table = enter_table(set, &w->name);
    if (table == NULL || set->n == TABLE_CHANGES_MAX) {
        return dynamodb_fail_invalid(
            w, "A request can use up to 100 items, in the tables of one application only");
    }
    set->changes = xrealloc(set->changes, (set->n + 1) * sizeof *set->changes);
    struct dynamodb_change *x = &set->changes[set->n++];
    *x = *change;
    x->operation = operation;
    x->table = table;
    if (!attributes_normalize(x->attributes, err) ||
        !expressions_compile(&x->expressions, x->input, err)) {
        return dynamodb_fail_invalid(w, err);
    }
    if (x->kind != CHANGE_PUT) {
        guess_key(x);
    }
    return true;
}

void change_set_run(struct dynamodb_request *w)
{
    const struct change_set *set = w->state;
    if (set->n == 0) {
        dynamodb_fail_invalid(w, "The request must name at least one item");
    } else {
        read_items(w);
    }
}
