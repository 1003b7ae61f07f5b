/* table_columns.c: see table_columns.h. */
#include "client/query/shell/table_columns.h"

#include "client/query/engine/prepared.h"
#include "client/query/engine/table_file.h"
#include "client/query/shell/columns.h"
#include "proto/jobs/field.h"
#include "proto/utf8.h"
#include "proto/util/str.h"

/* ---- inference ---- */

static void infer_csv_columns(const struct table_file *f, Sluice__StreamColumns *columns)
{
    struct field *fields = xcalloc(f->n_names + 1, sizeof *fields);
    struct out_buffer value = {0};
    for (size_t i = f->first_row; i < f->n_rows; i++) {
        const struct text_span row = f->rows[i];
        struct csv_cursor c = {.syntax = &f->syntax, .p = row.p, .end = row.p + row.n};
        for (size_t k = 0; k < f->n_names && !c.row_ended; k++) {
            struct csv_field field;
            csv_cursor_next(&c, &field);
            value.len = 0;
            csv_field_decode(&field, &value);
            field_add_csv(&fields[k], (struct text_span){(const char *)value.data, value.len});
        }
    }
    for (size_t k = 0; k < f->n_names; k++) {
        char type[FIELD_TYPE_NAME_MAX];
        field_type_name(&fields[k], type);
        columns_add(columns, f->names[k], strlen(f->names[k]), type, strlen(type));
    }
    out_free(&value);
    free(fields);
}

static void infer_json_columns(const struct table_file *f, Sluice__StreamColumns *columns)
{
    struct fields fields = {.is_table = true};
    for (size_t i = 0; i < f->n_rows; i++) {
        fields_infer(&fields, f->rows[i].p, f->rows[i].n, true);
    }
    char **names = xcalloc(fields.n + 1, sizeof *names);
    for (size_t k = 0, sample_bytes = 0; k < fields.n; k++) {
        names[k] = table_unique_name(fields.v[k].name, names, k);
        Sluice__QueryColumn *c = columns_add_field(columns, &fields.v[k], names[k]);
        if (fields.v[k].type == FIELD_JSON) {
            columns_set_sample(c, &fields.v[k], &sample_bytes);
        }
    }
    str_free_list(names, fields.n);
    fields_free(&fields);
}

static void infer_columns(const struct table_file *f, Sluice__QueryTable *t)
{
    Sluice__StreamColumns *found = columns_new();
    if (t->format == SLUICE__QUERY_FORMAT__QUERY_CSV) {
        infer_csv_columns(f, found);
    } else {
        infer_json_columns(f, found);
    }
    free(t->columns);
    t->columns = found->columns;
    t->n_columns = found->n_columns;
    found->columns = NULL;
    found->n_columns = 0;
    sluice__stream_columns__free_unpacked(found, NULL);
}

/* ---- validation ---- */

static bool check_utf8(struct table_file *f, char err[ERR_MAX])
{
    for (size_t i = 0; i < f->n_rows; i++) {
        if (!utf8_valid(f->rows[i].p, f->rows[i].n)) {
            return err_fail(err, "line %zu is not UTF-8. Save the file as UTF-8",
                            table_file_line(f, f->rows[i].p));
        }
    }
    return true;
}

static bool refuse_line(void *err, size_t line, struct text_span row, const char *reason)
{
    (void)row;
    return err_fail(err, "line %zu: %.400s", line, reason);
}

static bool check_columns(struct duckdb *d, struct table_file *f, const Sluice__QueryTable *t,
                          bool header_is_optional, char err[ERR_MAX])
{
    const struct table_binding binding = {.header_is_optional = header_is_optional};
    struct record_options options = table_file_options(t);
    struct record_format format = {0};
    struct cell_type *types = NULL;
    bool ok = (t->n_columns > 0 || err_fail(err, "no line has a column")) &&
              columns_resolve_types(d, t->columns, t->n_columns, &types, err);
    options.types = types;
    ok = ok && record_format_init(&format, &options, err) &&
         table_file_bind(f, &format, binding, err) &&
         table_file_remove_misfits(f, &format, refuse_line, err);
    record_format_deinit(&format);
    types_free(d, types, types != NULL ? t->n_columns : 0);
    return ok;
}

/* Stores the CSV with an explicit separator, LF and no "sep=" line, which is all that the workers
 * of earlier releases can read. It does not grow. */
static void normalize_csv(const struct table_file *f, Sluice__QueryTable *t)
{
    struct out_buffer text = {0};
    for (size_t i = 0; i < f->n_rows; i++) {
        out_append(&text, "\n", i > 0);
        out_append(&text, f->rows[i].p, f->rows[i].n);
    }
    free(t->data.data);
    t->data = (ProtobufCBinaryData){text.len, text.data};
    if (t->separator[0] == '\0') {
        job_string_set(&t->separator, f->found_separator, 1);
    }
}

bool table_columns_check(struct duckdb *d, Sluice__QueryTable *t, bool header_is_optional,
                         char err[ERR_MAX])
{
    if (t->data.len == 0) {
        return true;
    }
    bool csv = t->format == SLUICE__QUERY_FORMAT__QUERY_CSV;
    char reason[ERR_MAX];
    struct table_file f;
    bool ok = table_file_open(&f, t, t->data.data, t->data.len, reason) && check_utf8(&f, reason);
    if (ok && t->n_columns == 0) {
        infer_columns(&f, t);
    }
    ok = ok && check_columns(d, &f, t, header_is_optional, reason);
    if (ok && csv && f.n_rows > 0 && t->row_separator[0] == '\0') {
        normalize_csv(&f, t);
    }
    table_file_close(&f);
    return ok || err_fail(err, "table %s cannot be read as %s: %.500s", t->name,
                          csv ? "CSV with a header line" : "JSON with one object per row", reason);
}
