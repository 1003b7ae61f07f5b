/* columns.c: see columns.h. */
#include "proto/jobs/columns.h"

#include <stdio.h>
#include <string.h>
#include <strings.h>

#include "proto/base.h"
#include "proto/job_check.h"

enum { COLUMNS_MAX = 500 };

const char *delivery_column_type(const char *type)
{
    static const char *const types[][2] = {
        {"", "VARCHAR"},      {"string", "VARCHAR"},      {"varchar", "VARCHAR"},
        {"text", "VARCHAR"},  {"int", "INTEGER"},         {"integer", "INTEGER"},
        {"bigint", "BIGINT"}, {"long", "BIGINT"},         {"smallint", "SMALLINT"},
        {"double", "DOUBLE"}, {"float", "FLOAT"},         {"boolean", "BOOLEAN"},
        {"bool", "BOOLEAN"},  {"timestamp", "TIMESTAMP"}, {"date", "DATE"},
        {"json", "JSON"},
    };
    for (size_t i = 0; i < ARRAY_LEN(types); i++) {
        if (strcasecmp(types[i][0], type) == 0) {
            return types[i][1];
        }
    }
    unsigned p, s;
    char rest;
    return sscanf(type, "decimal(%2u,%2u)%c", &p, &s, &rest) == 2 && p >= 1 && p <= 38 && s <= p
               ? type
               : NULL;
}

bool columns_check(Sluice__DeliveryColumn *const *columns, size_t n, char err[ERR_MAX])
{
    if (n > COLUMNS_MAX) {
        return err_fail(err, "there are %zu columns; at most %d are taken", n, COLUMNS_MAX);
    }
    for (size_t i = 0; i < n; i++) {
        if (columns[i]->name[0] == '\0') {
            return err_fail(err, "column %zu has no name", i + 1);
        }
        if (!job_text_ok("a column's name", columns[i]->name, 128, err) ||
            !job_text_ok("a column's type", columns[i]->type, 64, err) ||
            !job_text_ok("a column's path", columns[i]->path, 512, err)) {
            return false;
        }
        for (size_t k = 0; k < i; k++) {
            if (strcmp(columns[k]->name, columns[i]->name) == 0) {
                return err_fail(err, "there are two columns '%.64s'", columns[i]->name);
            }
        }
    }
    return true;
}

bool columns_check_table(const Sluice__Delivery *d, char err[ERR_MAX])
{
    if (d->table == NULL || d->table->name[0] == '\0') {
        return err_fail(err, "a delivery to a database needs the name of a table");
    }
    return columns_check(d->table->columns, d->table->n_columns, err);
}

/* Returns the length of a list's first column. The comma in "decimal(10,2)" does not end it. */
static size_t measure_column(const char *list)
{
    size_t len = 0;
    for (unsigned depth = 0; list[len] != '\0' && (list[len] != ',' || depth > 0); len++) {
        depth += list[len] == '(';
        depth -= list[len] == ')' && depth > 0;
    }
    return len;
}

static bool parse_columns(const struct job_option_value *v, bool typed)
{
    job_field_clear(v->field);
    for (const char *p = v->text;; p++) {
        size_t len = measure_column(p), head = min_u64(strcspn(p, "="), len);
        if (head == 0) {
            return job_option_refuse(v, "NAME or NAME=FIELD, separated by commas");
        }
        Sluice__DeliveryColumn *column = job_field_append_message(v->field);
        const char *colon = typed ? memrchr(p, ':', head) : NULL;
        size_t name_len = colon != NULL ? (size_t)(colon - p) : head;
        job_string_set(&column->name, p, name_len);
        if (colon != NULL) {
            job_string_set(&column->type, colon + 1, head - name_len - 1);
        }
        if (head < len) {
            job_string_set(&column->path, p + head + 1, len - head - 1);
        }
        p += len;
        if (*p == '\0') {
            return true;
        }
    }
}

static bool parse_table_columns(const struct job_option_value *v)
{
    return parse_columns(v, false);
}

static bool parse_parquet_columns(const struct job_option_value *v)
{
    const Sluice__DeliveryObjects *objects = v->field.parent;
    if (objects->format != SLUICE__DELIVERY_OBJECTS__FORMAT__PARQUET) {
        return err_fail(v->err, "--%s is for tables and for --format parquet", v->option->name);
    }
    return parse_columns(v, true);
}

bool columns_format_item(const void *item, struct strbuf *out)
{
    const Sluice__DeliveryColumn *c = item;
    strbuf_printf(out, "%s%s%s%s%s", c->name, c->type[0] != '\0' ? ":" : "", c->type,
                  c->path[0] != '\0' ? "=" : "", c->path);
    return true;
}

const struct job_option_type columns_type_table = {
    .parse = parse_table_columns, .format_item = columns_format_item, .joined = true};
const struct job_option_type columns_type_parquet = {
    .parse = parse_parquet_columns, .format_item = columns_format_item, .joined = true};
