/* dynamodb_scan.c: Scan and Query. They see every write acknowledged before the request.
 *
 * Indexes are not stored. A request reads the table, or one partition, and keeps the rows that come
 * first in the requested order. If that is the stored order, it stops when its page is full. */
#include <stdlib.h>
#include <string.h>

#include "proto/base.h"
#include "server/aws/dynamodb/dynamodb_impl.h"

enum { PAGE_ROWS_MAX = 10000, PAGE_BYTES_MAX = 3 << 20, SEGMENTS_MAX = 1000000 };
/* Limits on expressions_cost(), so that one page does not stall the lane. */
enum { ROW_COST_MAX = 2 << 20, PAGE_COST_MAX = 16 << 20 };

struct scanned_row {
    struct strbuf position; /* the encoded keys of the index and the table */
    json_t *item;
    size_t bytes;
};

struct lease_scan {
    struct dynamodb_expressions expressions;
    bool query, backward;
    size_t limit;
    const json_t *index; /* NULL: the table itself */
    struct key_schema table_key, index_key;
    struct strbuf start;         /* the position of ExclusiveStartKey; empty if there is none */
    struct strbuf prefix, after; /* the encoded keys that remain to be read */
    struct scanned_row *rows;
    size_t n_rows;
};

static void truncate_rows(struct lease_scan *s, size_t n)
{
    while (s->n_rows > n) {
        struct scanned_row *row = &s->rows[--s->n_rows];
        strbuf_free(&row->position);
        json_decref(row->item);
    }
}

static void free_scan(struct dynamodb_request *w)
{
    struct lease_scan *s = w->state;
    truncate_rows(s, 0);
    free(s->rows);
    expressions_free(&s->expressions);
    strbuf_free(&s->start);
    strbuf_free(&s->prefix);
    strbuf_free(&s->after);
}

static bool in_stored_order(const struct lease_scan *s)
{
    return s->index == NULL && !s->backward;
}

/* Encodes an item's position. Returns false if it lacks a key, and so is not in the index. */
static bool encode_position(const struct lease_scan *s, const json_t *item, struct strbuf *out)
{
    char err[ERR_MAX];
    if (!key_check(&s->index_key, item, err) || !key_check(&s->table_key, item, err)) {
        return false;
    }
    key_encode(&s->index_key, item, true, out);
    key_encode(&s->table_key, item, false, out);
    return true;
}

/* ---- the response ---- */

/* Returns a new object with the item's key attributes, of the index and of the table. */
static json_t *key_attributes(const struct lease_scan *s, const json_t *item)
{
    json_t *keys = json_object();
    key_copy(&s->table_key, item, keys);
    key_copy(&s->index_key, item, keys);
    return keys;
}

static bool index_is_partial(const json_t *index)
{
    return dynamodb_word_in(dynamodb_string(json_object_get(index, "Projection"), "ProjectionType"),
                            "KEYS_ONLY INCLUDE");
}

/* A local index can also return the attributes that are not projected into it. */
static bool index_is_local(const struct dynamodb_request *w)
{
    const json_t *local = json_object_get(w->definition, "LocalSecondaryIndexes");
    return dynamodb_find(local, "IndexName", dynamodb_string(w->input, "IndexName")) <
           json_array_size(local);
}

/* Returns a new reference to the attributes of an item that the index contains. */
static json_t *index_entry(const struct lease_scan *s, json_t *item)
{
    if (!index_is_partial(s->index)) {
        return json_incref(item);
    }
    const json_t *names =
        json_object_get(json_object_get(s->index, "Projection"), "NonKeyAttributes");
    json_t *entry = key_attributes(s, item);
    for (size_t i = 0; i < json_array_size(names); i++) {
        const char *name = json_string_value(json_array_get(names, i));
        json_object_set(entry, name, json_object_get(item, name));
    }
    return entry;
}

static void reply_page(struct dynamodb_request *w, bool full)
{
    const struct lease_scan *s = w->state;
    const struct dynamodb_expression *projection = s->expressions.projection;
    const char *select = dynamodb_string(w->input, "Select");
    bool local = index_is_local(w);
    bool whole = local && (projection != NULL || strcmp(select, "ALL_ATTRIBUTES") == 0);
    json_t *items = json_array();
    for (size_t i = 0; i < s->n_rows; i++) {
        json_t *item = s->rows[i].item, *entry = index_entry(s, item);
        if (expression_holds(s->expressions.filter, local ? item : entry)) {
            json_array_append_new(items, expression_project(projection, whole ? item : entry));
        }
        json_decref(entry);
    }
    json_t *last = full ? key_attributes(s, s->rows[s->n_rows - 1].item) : NULL;
    json_t *response = json_pack("{s:o, s:I, s:I, s:o*}", "Items", items, "Count",
                                 (json_int_t)json_array_size(items), "ScannedCount",
                                 (json_int_t)s->n_rows, "LastEvaluatedKey", last);
    if (strcmp(select, "COUNT") == 0) {
        json_object_del(response, "Items");
    }
    dynamodb_reply(w, response);
}

/* ---- reading rows ---- */

static int ascending(const void *a, const void *b)
{
    const struct scanned_row *x = a, *y = b;
    return attribute_bytes_compare(&x->position, &y->position);
}

static int descending(const void *a, const void *b)
{
    return -ascending(a, b);
}

/* Keeps a row if it satisfies the key condition and comes after the start. */
static void consider_row(struct lease_scan *s, const Sluice__Item *it)
{
    struct scanned_row *row = &s->rows[s->n_rows++];
    *row = (struct scanned_row){.item = item_json(it), .bytes = it->value.len};
    if (!expression_holds(s->expressions.key_condition, row->item) ||
        !encode_position(s, row->item, &row->position) ||
        (s->start.len > 0 &&
         attribute_bytes_compare(&row->position, &s->start) != (s->backward ? -1 : 1))) {
        truncate_rows(s, s->n_rows - 1);
    }
}

/* Sorts the rows and drops those beyond the page. Returns true if the page is full. */
static bool keep_first_rows(struct lease_scan *s)
{
    size_t n = 0, bytes = 0;
    qsort(s->rows, s->n_rows, sizeof *s->rows, s->backward ? descending : ascending);
    while (n < s->n_rows && n < s->limit && bytes < PAGE_BYTES_MAX) {
        bytes += s->rows[n++].bytes;
    }
    truncate_rows(s, n);
    return n == s->limit || bytes >= PAGE_BYTES_MAX;
}

static void read_rows(struct dynamodb_request *w, size_t limit);

static void on_rows_read(struct dynamodb_request *w, const struct sluice_result *r)
{
    struct lease_scan *s = w->state;
    const Sluice__ItemsReply *reply = dynamodb_items_reply(w, r);
    if (reply == NULL) {
        return;
    }
    s->rows = xrealloc(s->rows, (s->n_rows + reply->n_items + 1) * sizeof *s->rows);
    for (size_t i = 0; i < reply->n_items; i++) {
        consider_row(s, reply->items[i]);
    }
    bool full = keep_first_rows(s);
    if (!reply->more || (full && in_stored_order(s))) {
        reply_page(w, full);
        return;
    }
    ProtobufCBinaryData last = reply->items[reply->n_items - 1]->key;
    size_t n = table_row_key_length(w->name.table, last);
    strbuf_free(&s->after);
    strbuf_add(&s->after, last.data + last.len - n, n);
    read_rows(w, PAGE_ROWS_MAX);
}

static void read_rows(struct dynamodb_request *w, size_t limit)
{
    const struct lease_scan *s = w->state;
    Sluice__Items m = SLUICE__ITEMS__INIT;
    m.prefix = table_key(w->name.table, &s->prefix);
    m.after = table_key(w->name.table, &s->after);
    m.limit = (uint32_t)limit;
    dynamodb_send_items(w, &m, on_rows_read);
}

/* ---- the request ---- */

static bool resolve_index(struct dynamodb_request *w, char err[ERR_MAX])
{
    struct lease_scan *s = w->state;
    const char *name = json_string_value(json_object_get(w->input, "IndexName"));
    s->table_key = key_schema_of(w->definition, NULL);
    if (name == NULL) {
        return true;
    }
    s->index = definition_index_named(w->definition, name);
    if (s->index == NULL) {
        return err_fail(err, "The table does not have the specified index: %s", name);
    }
    s->index_key = key_schema_of(w->definition, s->index);
    return strcmp(dynamodb_string(w->input, "Select"), "ALL_ATTRIBUTES") != 0 ||
           !index_is_partial(s->index) || index_is_local(w) ||
           err_fail(err, INVALID_PARAMETER "The index %s does not have ALL_ATTRIBUTES", name);
}

static bool resolve_partition(struct lease_scan *s, char err[ERR_MAX])
{
    const struct key_schema *key = s->index != NULL ? &s->index_key : &s->table_key;
    const json_t *partition = key_condition_partition(key, s->expressions.key_condition, err);
    if (partition != NULL && strcmp(key->names[0], s->table_key.names[0]) == 0) {
        key_encode_part(partition, s->table_key.n > 1, &s->prefix);
    }
    return partition != NULL;
}

static bool resolve_start(struct lease_scan *s, const json_t *start, char err[ERR_MAX])
{
    json_t *keys = key_attributes(s, start);
    bool valid = json_equal(keys, start) && encode_position(s, start, &s->start) &&
                 expression_holds(s->expressions.key_condition, start);
    json_decref(keys);
    if (valid && in_stored_order(s)) {
        strbuf_add(&s->after, s->start.data, s->start.len);
    }
    return valid || err_fail(err, "The provided starting key is invalid");
}

static void on_scanned_table_read(struct dynamodb_request *w, const struct sluice_result *r)
{
    struct lease_scan *s = w->state;
    const Sluice__ItemsReply *reply = dynamodb_items_reply(w, r);
    if (reply == NULL || !dynamodb_load_definition(w, reply->items[0], false) ||
        !dynamodb_authorize(w, w->definition)) {
        return;
    }
    const json_t *start = json_object_get(w->input, "ExclusiveStartKey");
    char err[ERR_MAX];
    if (!resolve_index(w, err) || (s->query && !resolve_partition(s, err)) ||
        (start != NULL && !resolve_start(s, start, err))) {
        dynamodb_fail_invalid(w, err);
    } else if (json_integer_value(json_object_get(w->input, "Segment")) > 0) {
        reply_page(w, false); /* a parallel scan returns all items in segment 0 */
    } else {
        read_rows(w, in_stored_order(s) ? s->limit : PAGE_ROWS_MAX);
    }
}

static bool check_segment(const json_t *input, char err[ERR_MAX])
{
    const json_t *segment = json_object_get(input, "Segment");
    const json_t *total = json_object_get(input, "TotalSegments");
    json_int_t i = json_integer_value(segment), n = json_integer_value(total);
    return (segment == NULL ? total == NULL : i >= 0 && i < n && n <= SEGMENTS_MAX) ||
           err_fail(err, "Segment must be less than TotalSegments, and each requires the other");
}

static bool parse_scan(struct lease_scan *s, json_t *input, char err[ERR_MAX])
{
    const json_t *limit = json_object_get(input, "Limit");
    json_t *start = json_object_get(input, "ExclusiveStartKey");
    const char *select = dynamodb_string(input, "Select");
    if (!expressions_compile(&s->expressions, input, err) || !check_segment(input, err) ||
        (start != NULL && !attributes_normalize(start, err))) {
        return false;
    }
    if (s->query != (s->expressions.key_condition != NULL)) {
        return err_fail(err, "Either the KeyConditions or KeyConditionExpression parameter must be "
                             "specified in a Query, and neither in a Scan.");
    }
    if (select[0] != '\0' &&
        (strcmp(select, "SPECIFIC_ATTRIBUTES") == 0) != (s->expressions.projection != NULL)) {
        return err_fail(err, "Select must be SPECIFIC_ATTRIBUTES exactly if there is a projection");
    }
    if (limit != NULL && json_integer_value(limit) < 1) {
        return err_fail(err, "Limit must be greater than or equal to 1");
    }
    s->limit =
        limit != NULL ? min_u64((uint64_t)json_integer_value(limit), PAGE_ROWS_MAX) : PAGE_ROWS_MAX;
    size_t cost = expressions_cost(&s->expressions, ROW_COST_MAX);
    if (cost > ROW_COST_MAX) {
        return err_fail(err, "The expressions exceed 2 MiB with their names and values");
    }
    s->limit = min_u64(s->limit, PAGE_COST_MAX / (cost + 1));
    s->backward = s->query && json_is_false(json_object_get(input, "ScanIndexForward"));
    return true;
}

void table_scan(struct dynamodb_request *w)
{
    struct lease_scan *s = w->state = xcalloc(1, sizeof *s);
    char err[ERR_MAX];
    w->cleanup = free_scan;
    s->query = strcmp(w->c->op->name, "Query") == 0;
    if (!dynamodb_use_table(w, w->c->op->name, dynamodb_string(w->input, "TableName"),
                            json_string_value(json_object_get(w->input, "IndexName")))) {
        return;
    }
    if (!parse_scan(s, w->input, err)) {
        dynamodb_fail_invalid(w, err);
        return;
    }
    Sluice__Items m = SLUICE__ITEMS__INIT;
    dynamodb_add_read(&m, table_key(w->name.table, NULL));
    dynamodb_send_items(w, &m, on_scanned_table_read);
}
