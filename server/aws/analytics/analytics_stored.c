/* analytics_stored.c: the AWS configuration tree that is stored with a query, with a checksum of
 * each part of the query.
 *
 * A checksum mismatch means that the part was changed natively. The part is then derived from the
 * query, and counts as one more version. Column names and paths are stored only in the query; the
 * tree holds just their AWS type names. */
#include <string.h>

#include "proto/base.h"
#include "proto/crc32c.h"
#include "server/aws/analytics/analytics_impl.h"

enum { STORED_BYTES_MAX = 32 << 10 };

static const char sums_name[] = "Sums", columns_name[] = "RecordColumns";

/* ---- checksums ---- */

struct checksum_buffer {
    ProtobufCBuffer base;
    uint32_t crc;
};

static void checksum_append(ProtobufCBuffer *b, size_t n, const uint8_t *data)
{
    struct checksum_buffer *s = (struct checksum_buffer *)b;
    s->crc = crc32c(s->crc, data, n);
}

/* Returns the CRC of one list of the query. Queries have no LOGS list, so that slot holds the CRC
 * of the SQL code. */
static json_int_t part_checksum(const Sluice__Query *q, enum analytics_list list)
{
    struct checksum_buffer s = {.base = {.append = checksum_append}};
    Sluice__Query part = SLUICE__QUERY__INIT;
    if (list == INPUTS) {
        part.inputs = q->inputs;
        part.n_inputs = q->n_inputs;
    } else if (list == OUTPUTS) {
        part.outputs = q->outputs;
        part.n_outputs = q->n_outputs;
    } else if (list == REFERENCES) {
        part.tables = q->tables;
        part.n_tables = q->n_tables;
    } else {
        part.text = q->text;
    }
    protobuf_c_message_pack_to_buffer(&part.base, &s.base);
    return s.crc;
}

static json_t *all_checksums(const Sluice__Query *q)
{
    json_t *all = json_array();
    for (int list = INPUTS; list < ANALYTICS_LISTS; list++) {
        json_array_append_new(all, json_integer(part_checksum(q, (enum analytics_list)list)));
    }
    return all;
}

/* ---- columns ---- */

/* Returns the schema of an item, or NULL if items of this list have none. */
static json_t *schema_of(const json_t *item, enum analytics_list list)
{
    return list == INPUTS       ? json_object_get(item, "InputSchema")
           : list == REFERENCES ? json_object_get(item, "ReferenceSchema")
                                : NULL;
}

static json_t *types_of(const json_t *columns)
{
    json_t *types = json_array(), *column;
    size_t i;
    json_array_foreach(columns, i, column)
    {
        json_array_append(types, json_object_get(column, "SqlType"));
    }
    return types;
}

/* Rebuilds RecordColumns from the stored types and the query's columns. `row` is the schema's
 * RecordRowPath if the query's paths begin with it, and otherwise "$". */
static json_t *columns_of(const json_t *types, const char *row, Sluice__QueryColumn *const *columns,
                          size_t n)
{
    json_t *all = json_array();
    size_t skip = strncmp(row, "$.", 2) == 0 ? strlen(row) : 1;
    for (size_t i = 0; i < n; i++) {
        const char *path = columns[i]->path;
        json_t *column =
            json_pack("{s:s, s:O}", "Name", columns[i]->name, "SqlType", json_array_get(types, i));
        if (strlen(path) >= skip) {
            json_object_set_new(column, "Mapping", json_sprintf("$%s", path + skip));
        }
        json_array_append_new(all, column);
    }
    return all;
}

static void restore_columns(json_t *all, const Sluice__Query *q, enum analytics_list list)
{
    json_t *item;
    size_t i;
    json_array_foreach(json_object_get(all, analytics_lists[list].list), i, item)
    {
        json_t *schema = schema_of(item, list);
        const json_t *format = json_object_get(schema, "RecordFormat");
        const json_t *json =
            json_object_get(json_object_get(format, "MappingParameters"), "JSONMappingParameters");
        const char *row = analytics_text(json, "RecordRowPath");
        const json_t *types = json_object_get(schema, columns_name);
        if (list == INPUTS && i < q->n_inputs) {
            const Sluice__QueryInput *in = q->inputs[i];
            row = in->row_path[0] != '\0' ? "$" : row;
            json_object_set_new(schema, columns_name,
                                columns_of(types, row, in->columns, in->n_columns));
        } else if (list == REFERENCES && i < q->n_tables) {
            const Sluice__QueryTable *t = q->tables[i];
            row = t->row_path[0] != '\0' ? "$" : row;
            json_object_set_new(schema, columns_name,
                                columns_of(types, row, t->columns, t->n_columns));
        }
    }
}

/* ---- loading and storing ---- */

json_t *analytics_load_config(const struct call *c, const Sluice__Query *q, bool *changed)
{
    json_t *all = q->aws.len > 0 ? json_loadb((const char *)q->aws.data, q->aws.len,
                                              JSON_REJECT_DUPLICATES, NULL)
                                 : json_object();
    if (!json_is_object(all)) {
        json_decref(all);
        return NULL;
    }
    const json_t *sums = json_object_get(all, sums_name);
    *changed = false;
    for (int i = INPUTS; i < ANALYTICS_LISTS; i++) {
        enum analytics_list list = (enum analytics_list)i;
        const char *name = analytics_lists[list].list;
        bool fits = json_integer_value(json_array_get(sums, (size_t)i)) == part_checksum(q, list);
        if (!fits && list != LOGS) {
            json_object_set_new(all, name, analytics_native(c, q, list));
        } else if (!json_is_array(json_object_get(all, name))) {
            json_object_set_new(all, name, json_array());
        } else {
            restore_columns(all, q, list);
        }
        *changed = *changed || !fits;
    }
    return all;
}

bool analytics_store_config(struct call *c, const json_t *all, Sluice__Query *q)
{
    json_t *stored = json_deep_copy(all), *item;
    size_t i;
    json_object_set_new(stored, sums_name, all_checksums(q));
    for (int list = INPUTS; list < ANALYTICS_LISTS; list++) {
        json_array_foreach(json_object_get(stored, analytics_lists[list].list), i, item)
        {
            json_t *schema = schema_of(item, (enum analytics_list)list);
            json_object_set_new(schema, columns_name,
                                types_of(json_object_get(schema, columns_name)));
        }
    }
    size_t n = json_dumpb(stored, NULL, 0, JSON_COMPACT);
    char *p = n <= STORED_BYTES_MAX ? call_room(c, n) : NULL;
    if (p != NULL) {
        json_dumpb(stored, p, n, JSON_COMPACT);
        q->aws = (ProtobufCBinaryData){.data = (uint8_t *)p, .len = n};
    } else if (n > STORED_BYTES_MAX) {
        analytics_refuse(c, "The configuration has %zu bytes; the limit is %d.", n,
                         STORED_BYTES_MAX);
    }
    json_decref(stored);
    return p != NULL;
}
