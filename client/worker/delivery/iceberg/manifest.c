/* manifest.c: writes the manifest of a snapshot's new files. */
#include "client/worker/delivery/iceberg/manifest.h"

#include <ctype.h>

#include "client/common/json_values.h"
#include "proto/util/str.h"

enum { NULL_BRANCH, VALUE_BRANCH }; /* of an optional field */
enum { STATUS_ADDED = 1, CONTENT_DATA = 0 };
enum file_metric { VALUE_COUNTS, NULL_COUNTS, LOWER_BOUNDS, UPPER_BOUNDS, FILE_METRICS };

/* ---- the schema ---- */

json_t *manifest_define_record(const char *name)
{
    return json_pack("{ss ss s[]}", "type", "record", "name", name, "fields");
}

void manifest_add_field(json_t *record, int64_t id, const char *name, json_t *type,
                        enum manifest_presence presence)
{
    json_t *field = json_pack("{ss sI}", "name", name, "field-id", (json_int_t)id);
    if (presence == FIELD_OPTIONAL) {
        type = json_pack("[so]", "null", type);
        json_object_set_new(field, "default", json_null());
    }
    json_object_set_new(field, "type", type);
    json_array_append_new(json_object_get(record, "fields"), field);
}

static json_t *define_partition(const struct iceberg_table *t)
{
    json_t *record = manifest_define_record("r102");
    for (size_t i = 0; i < t->n_partition; i++) {
        const struct iceberg_partition_field *f = &t->partition[i];
        struct strbuf name = {0}; /* Avro allows fewer characters than Iceberg */
        strbuf_puts(&name, f->name[0] == '\0' || isdigit((uint8_t)f->name[0]) ? "_" : "");
        for (const uint8_t *p = (const uint8_t *)f->name; *p != '\0'; p++) {
            strbuf_printf(&name, (*p < 0x80 && isalnum(*p)) || *p == '_' ? "%c" : "_x%X", *p);
        }
        json_t *type =
            f->kind == COLUMN_DATE ? json_pack("{ss ss}", "type", "int", "logicalType", "date")
            : f->kind == COLUMN_TIMESTAMP
                ? json_pack("{ss ss sb}", "type", "long", "logicalType", "timestamp-micros",
                            "adjust-to-utc", t->rows.root.children[f->column].has_zone)
                : json_string(iceberg_name_type(&(struct column_type){.kind = f->kind}));
        manifest_add_field(record, f->id, name.data, type, FIELD_OPTIONAL);
        strbuf_free(&name);
    }
    return record;
}

static void define_metric(json_t *file, int id, const char *name, int key_id, const char *type)
{
    char pair_name[32];
    snprintf(pair_name, sizeof pair_name, "k%d_v%d", key_id, key_id + 1);
    json_t *pair = manifest_define_record(pair_name);
    manifest_add_field(pair, key_id, "key", json_string("int"), FIELD_REQUIRED);
    manifest_add_field(pair, key_id + 1, "value", json_string(type), FIELD_REQUIRED);
    json_t *map = json_pack("{ss ss so}", "type", "array", "logicalType", "map", "items", pair);
    manifest_add_field(file, id, name, map, FIELD_OPTIONAL);
}

static json_t *define_entry(const struct iceberg_table *t)
{
    json_t *entry = manifest_define_record("manifest_entry"), *file = manifest_define_record("r2");
    manifest_add_field(entry, 0, "status", json_string("int"), FIELD_REQUIRED);
    manifest_add_field(entry, 1, "snapshot_id", json_string("long"), FIELD_OPTIONAL);
    manifest_add_field(entry, 3, "sequence_number", json_string("long"), FIELD_OPTIONAL);
    manifest_add_field(entry, 4, "file_sequence_number", json_string("long"), FIELD_OPTIONAL);
    manifest_add_field(entry, 2, "data_file", file, FIELD_REQUIRED);
    manifest_add_field(file, 134, "content", json_string("int"), FIELD_REQUIRED);
    manifest_add_field(file, 100, "file_path", json_string("string"), FIELD_REQUIRED);
    manifest_add_field(file, 101, "file_format", json_string("string"), FIELD_REQUIRED);
    manifest_add_field(file, 102, "partition", define_partition(t), FIELD_REQUIRED);
    manifest_add_field(file, 103, "record_count", json_string("long"), FIELD_REQUIRED);
    manifest_add_field(file, 104, "file_size_in_bytes", json_string("long"), FIELD_REQUIRED);
    define_metric(file, 109, "value_counts", 119, "long");
    define_metric(file, 110, "null_value_counts", 121, "long");
    define_metric(file, 125, "lower_bounds", 126, "bytes");
    define_metric(file, 128, "upper_bounds", 129, "bytes");
    return entry;
}

/* ---- entries ---- */

size_t manifest_get_bound_size(enum column_kind kind)
{
    return kind == COLUMN_BIGINT || kind == COLUMN_TIMESTAMP ? sizeof(int64_t)
           : kind == COLUMN_INT || kind == COLUMN_DATE       ? sizeof(int32_t)
                                                             : kind == COLUMN_BOOLEAN;
}

static bool has_metric(enum column_kind kind, const struct iceberg_statistics *s,
                       enum file_metric metric)
{
    return metric < LOWER_BOUNDS ? kind < COLUMN_ARRAY
                                 : s->values > 0 && manifest_get_bound_size(kind) > 0;
}

static void put_metric(struct out_buffer *out, const struct iceberg_table *t,
                       const struct iceberg_file *f, enum file_metric metric)
{
    const struct column_type *columns = t->rows.root.children;
    int64_t n = 0;
    for (size_t i = 0; i < t->rows.root.n_children; i++) {
        n += has_metric(columns[i].kind, &f->columns[i], metric);
    }
    avro_put_long(out, VALUE_BRANCH);
    if (n > 0) {
        avro_put_long(out, n);
    }
    for (size_t i = 0; i < t->rows.root.n_children; i++) {
        const struct iceberg_statistics *s = &f->columns[i];
        if (!has_metric(columns[i].kind, s, metric)) {
            continue;
        }
        avro_put_long(out, iceberg_table_get_column_id(t, i));
        if (metric < LOWER_BOUNDS) {
            avro_put_long(out, metric == VALUE_COUNTS ? f->rows : f->rows - s->values);
        } else { /* little-endian */
            avro_put_bytes(out, metric == LOWER_BOUNDS ? &s->lower : &s->upper,
                           manifest_get_bound_size(columns[i].kind));
        }
    }
    avro_put_long(out, 0);
}

static void put_entry(struct out_buffer *out, const struct iceberg_snapshot *s,
                      const struct iceberg_file *f)
{
    avro_put_long(out, STATUS_ADDED);
    avro_put_long(out, VALUE_BRANCH);
    avro_put_long(out, s->id);
    avro_put_long(out, NULL_BRANCH); /* readers take both sequence numbers from the list */
    avro_put_long(out, NULL_BRANCH);
    avro_put_long(out, CONTENT_DATA);
    avro_put_string(out, f->url);
    avro_put_string(out, "PARQUET");
    out_append(out, f->partition.data, f->partition.len);
    avro_put_long(out, f->rows);
    avro_put_long(out, f->bytes);
    for (enum file_metric metric = VALUE_COUNTS; metric < FILE_METRICS; metric++) {
        put_metric(out, s->table, f, metric);
    }
}

struct out_buffer manifest_write(const struct iceberg_snapshot *s)
{
    const struct iceberg_table *t = s->table;
    struct avro_file file;
    avro_file_begin(&file,
                    json_pack("{so sO sI sO sI si ss}", "avro.schema", define_entry(t), "schema",
                              t->schema, "schema-id", iceberg_get_integer(t->schema, "schema-id"),
                              "partition-spec", json_object_get(t->spec, "fields"),
                              "partition-spec-id", iceberg_get_integer(t->spec, "spec-id"),
                              "format-version", 2, "content", "data"));
    for (size_t i = 0; i < s->files.n; i++) {
        put_entry(&file.block, s, s->files.v[i]);
        avro_file_end_record(&file);
    }
    return avro_file_end(&file);
}

/* ---- partition values ---- */

void manifest_put_partition_value(struct out_buffer *out, enum column_kind kind,
                                  const struct iceberg_value *v)
{
    avro_put_long(out, v->is_set ? VALUE_BRANCH : NULL_BRANCH);
    if (v->is_set && kind == COLUMN_STRING) {
        avro_put_bytes(out, v->text.p, v->text.n);
    } else if (v->is_set) {
        out_varint(out, kind == COLUMN_BOOLEAN ? (uint64_t)v->number : zigzag((uint64_t)v->number));
    }
}

static struct iceberg_value read_partition_value(struct cursor *c, enum column_kind kind)
{
    struct iceberg_value v = {.is_set = cursor_u8(c) != NULL_BRANCH};
    uint64_t n = v.is_set ? cursor_varint(c) : 0;
    if (kind == COLUMN_STRING) {
        v.text.p = cursor_take(c, unzigzag(n));
        v.text.n = v.text.p != NULL ? unzigzag(n) : 0;
    } else {
        v.number = (int64_t)(kind == COLUMN_BOOLEAN ? n : unzigzag(n));
    }
    return v;
}

static bool is_less(const struct iceberg_value *a, const struct iceberg_value *b)
{
    return a->number < b->number ||
           str_compare_bytes(a->text.p, a->text.n, b->text.p, b->text.n) < 0;
}

static json_t *encode_bound(enum column_kind kind, const struct iceberg_value *v)
{
    return !v->is_set              ? json_null()
           : kind == COLUMN_STRING ? json_base64(v->text.p, v->text.n)
                                   : json_base64(&v->number, manifest_get_bound_size(kind));
}

json_t *manifest_summarize_partitions(const struct iceberg_snapshot *s)
{
    const struct iceberg_table *t = s->table;
    struct iceberg_value lower[ICEBERG_PARTITION_FIELDS_MAX] = {0}, upper[ARRAY_LEN(lower)] = {0};
    bool has_null[ARRAY_LEN(lower)] = {0};
    for (size_t k = 0; k < s->files.n; k++) {
        const struct out_buffer *values = &s->files.v[k]->partition;
        struct cursor c = {.p = values->data, .left = values->len};
        for (size_t i = 0; i < t->n_partition; i++) {
            const struct iceberg_value v = read_partition_value(&c, t->partition[i].kind);
            has_null[i] |= !v.is_set;
            lower[i] = v.is_set && (!lower[i].is_set || is_less(&v, &lower[i])) ? v : lower[i];
            upper[i] = v.is_set && (!upper[i].is_set || is_less(&upper[i], &v)) ? v : upper[i];
        }
    }
    json_t *all = json_array();
    for (size_t i = 0; i < t->n_partition; i++) {
        enum column_kind kind = t->partition[i].kind;
        json_array_append_new(all, json_pack("{sb sb so so}", "contains_null", has_null[i],
                                             "contains_nan", false, "lower_bound",
                                             encode_bound(kind, &lower[i]), "upper_bound",
                                             encode_bound(kind, &upper[i])));
    }
    return all;
}
