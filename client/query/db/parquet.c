/* parquet.c: see parquet.h. All rows are read as JSON, and then each value is cast to its column's
 * type. A value does not fit if the cast turns it into NULL. */
#include "client/query/db/parquet.h"

#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "client/query/db/sql.h"
#include "proto/base.h"
#include "proto/job.h"
#include "proto/util/err.h"

/* ---- columns ---- */

/* Writes one component of a JSON path. It is quoted, because a name may contain any character. */
static void put_path_component(FILE *out, const char *part, size_t n)
{
    fputs(".\"", out);
    for (size_t i = 0; i < n; i++) {
        if (part[i] == '"' || part[i] == '\\') {
            fputc('\\', out);
        }
        fputc(part[i], out);
    }
    fputc('"', out);
}

static void put_path(FILE *out, const struct parquet_column *c)
{
    struct sql path; /* the JSON path, which is then quoted as one SQL string */
    sql_begin(&path);
    fputc('$', path.out);
    const char *at = c->path + (strncmp(c->path, "$.", 2) == 0 ? 2 : 0);
    if (c->path[0] == '\0') {
        put_path_component(path.out, c->name, strlen(c->name));
    }
    while (*at != '\0' && strcmp(c->path, "$") != 0) {
        size_t n = strcspn(at, ".");
        put_path_component(path.out, at, n);
        at += n + (at[n] == '.');
    }
    fclose(path.out);
    sql_text(out, path.text);
    free(path.text);
}

static void put_text(FILE *out, const struct parquet_column *c)
{
    fputs("json_extract_string(json, ", out);
    put_path(out, c);
    fputc(')', out);
}

/* Writes the SQL expression for a column's typed value. A timestamp may be a string, or seconds or
 * milliseconds since the epoch. */
static void put_value(FILE *out, const struct parquet_column *c)
{
    const char *type = delivery_column_type(c->type);
    if (strcmp(type, "JSON") == 0) {
        fputs("json_extract(json, ", out);
        put_path(out, c);
        fputc(')', out);
        return;
    }
    bool time = strcmp(type, "TIMESTAMP") == 0; /* converted to UTC from the offset in the string */
    if (time) {
        fputs("coalesce(make_timestamp((TRY_CAST(", out);
        put_text(out, c);
        fputs(" AS DOUBLE) * CASE WHEN abs(TRY_CAST(", out);
        put_text(out, c);
        fputs(" AS DOUBLE)) > 1e11 THEN 1e3 ELSE 1e6 END)::BIGINT), ", out);
    }
    fputs(time ? "make_timestamp(epoch_us(TRY_CAST(" : "TRY_CAST(", out);
    put_text(out, c);
    fprintf(out, time ? " AS TIMESTAMPTZ))))" : " AS %s)", type);
}

static bool check_column_types(const struct parquet_options *o, char err[ERR_MAX])
{
    for (size_t i = 0; i < o->n_columns; i++) {
        const struct parquet_column *c = &o->columns[i];
        if (delivery_column_type(c->type) == NULL) {
            return err_fail(
                err,
                "column '%.64s' has the unknown type '%.64s'; there are string, int, bigint, "
                "double, boolean, timestamp, date, json and decimal(P,S)",
                c->name, c->type);
        }
    }
    return true;
}

/* ---- writing ---- */

static void put_copy(FILE *out, const struct parquet_options *o)
{
    fputs(" TO ", out);
    sql_text(out, o->to);
    fputs(" (FORMAT parquet, COMPRESSION ", out);
    sql_text(out, o->compression);
    fputs(o->in_place ? ", USE_TMP_FILE false)" : ")", out);
}

static bool write_inferred(struct duckdb *d, const struct parquet_options *o, char err[ERR_MAX])
{
    struct sql s;
    sql_begin(&s);
    fputs("COPY (SELECT * FROM read_json(", s.out);
    sql_text(s.out, o->rows);
    fputs(", format = 'newline_delimited', sample_size = -1, maximum_object_size = 16777216))",
          s.out);
    put_copy(s.out, o);
    return sql_run(&s, d, err);
}

bool parquet_write(struct duckdb *d, const struct parquet_options *o, char err[ERR_MAX])
{
    if (!check_column_types(o, err)) {
        return false;
    }
    if (o->n_columns == 0) {
        return write_inferred(d, o, err);
    }
    struct sql s;
    sql_begin(&s);
    fputs("CREATE TEMP TABLE rows AS SELECT row_number() OVER () - 1 AS row, *, ", s.out);
    for (size_t i = 0; i < o->n_columns; i++) {
        fputs(i > 0 ? " OR (" : "(", s.out);
        put_text(s.out, &o->columns[i]);
        fputs(" IS NOT NULL AND ", s.out);
        put_value(s.out, &o->columns[i]);
        fputs(" IS NULL)", s.out);
    }
    fputs(" AS wrong FROM read_json_objects(", s.out);
    sql_text(s.out, o->rows);
    fputs(", format = 'newline_delimited', maximum_object_size = 16777216)", s.out);
    if (!sql_run(&s, d, err) || !duckdb_numbers(d, "SELECT row FROM rows WHERE wrong ORDER BY row",
                                                o->refused, o->user, err)) {
        return false;
    }
    sql_begin(&s);
    fputs("COPY (SELECT ", s.out);
    for (size_t i = 0; i < o->n_columns; i++) {
        fputs(i > 0 ? ", " : "", s.out);
        put_value(s.out, &o->columns[i]);
        fputs(" AS ", s.out);
        sql_name(s.out, o->columns[i].name);
    }
    fputs(" FROM rows WHERE NOT wrong ORDER BY row)", s.out);
    put_copy(s.out, o);
    return sql_run(&s, d, err) && duckdb_run(d, "DROP TABLE rows", err);
}
