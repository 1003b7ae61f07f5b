/* parquet_command.c: sluice-query parquet ROWS TO COMPRESSION [NAME TYPE PATH]...
 *
 * Converts the file ROWS, with one JSON object per line, to the Parquet file TO. Rows whose values
 * do not fit their columns are omitted, and their 0-based numbers are printed. The exit status is
 * 0, or 1 with the reason on standard error. Older workers use this command. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

#include "client/common/rows/row_infer.h"
#include "client/common/rows/row_time.h"
#include "client/query/commands/command.h"
#include "client/query/db/parquet.h"
#include "proto/base.h"
#include "proto/util/err.h"

enum { MEMORY_MAX = 1 << 30 };

/* Widens an inferred schema for each line. With `rows`, also writes each line's row to it, or
 * prints the line's number. */
static bool lines_convert(struct row_schema *schema, FILE *in, FILE *rows)
{
    struct json_tree record = {0};
    struct strbuf row = {0};
    char *line = NULL, problem[ERR_MAX];
    size_t cap = 0, number = 0;
    bool is_ambiguous = false;
    rewind(in);
    for (ssize_t len; (len = getline(&line, &cap, in)) > 0; number++) {
        bool fits =
            json_tree_parse(&record, line, (size_t)len) == NULL &&
            (schema->origin == COLUMN_DECLARED || row_infer_widen(schema, &record, problem));
        if (rows != NULL && fits &&
            row_schema_write(schema, &record, &row, &is_ambiguous, problem)) {
            fwrite(row.data, 1, row.len, rows);
            strbuf_truncate(&row, 0);
        } else if (rows != NULL) {
            printf("%zu\n", number);
        }
    }
    if (is_ambiguous) {
        fputs("sluice-query: warning: " ROW_TIME_WARNING "\n", stderr);
    }
    free(line);
    strbuf_free(&row);
    json_tree_free(&record);
    return !ferror(in) && (rows == NULL || (fflush(rows) == 0 && !ferror(rows)));
}

static bool file_convert(struct row_schema *schema, FILE *in, FILE *rows, char **args,
                         char err[ERR_MAX])
{
    if ((schema->origin == COLUMN_INFERRED && !lines_convert(schema, in, NULL)) ||
        !lines_convert(schema, in, rows)) {
        return err_fail(err, "cannot convert %s: %s", args[0], strerror(errno));
    }
    if (schema->root.n_children == 0) {
        return err_fail(err, "no row of %s has a field with a value", args[0]);
    }
    char path[32];
    snprintf(path, sizeof path, "/proc/self/fd/%d", fileno(rows));
    const struct parquet_options o = {
        .rows = path, .to = args[1], .compression = args[2], .columns = &schema->root};
    /* one thread keeps the row order, so the output is reproducible */
    struct duckdb *d = duckdb_start(MEMORY_MAX, 1, err);
    bool ok = d != NULL && parquet_write(d, &o, err);
    if (d != NULL) {
        duckdb_end(d);
    }
    return ok;
}

int command_parquet(int n, char **args)
{
    struct row_schema schema = ROW_SCHEMA_INIT(n > 3 ? COLUMN_DECLARED : COLUMN_INFERRED);
    char err[ERR_MAX] = "";
    FILE *in = fopen(args[0], "re"), *rows = in != NULL ? tmpfile() : NULL;
    bool ok = rows != NULL || err_fail(err, "cannot convert %s: %s", args[0], strerror(errno));
    for (int i = 3; ok && i < n; i += 3) {
        ok = row_schema_declare(&schema, args[i], args[i + 1], args[i + 2]) ||
             err_fail(err, "column '%.64s' has the unknown type '%.64s'", args[i], args[i + 1]);
    }
    ok = ok && file_convert(&schema, in, rows, args, err);
    if (!ok) {
        fprintf(stderr, "sluice-query: %s\n", err);
    }
    if (rows != NULL) {
        fclose(rows);
    }
    if (in != NULL) {
        fclose(in);
    }
    row_schema_free(&schema);
    return ok && fflush(stdout) == 0 ? 0 : 1;
}
