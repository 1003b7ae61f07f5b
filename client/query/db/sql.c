/* sql.c: see sql.h. */
#include "client/query/db/sql.h"

#include <stdlib.h>
#include <string.h>

#include "client/query/db/rows.h"
#include "proto/base.h"
#include "proto/util/err.h"

void sql_begin(struct sql *s)
{
    s->out = open_memstream(&s->text, &s->len);
    sluice_assert(s->out != NULL);
}

static void write_quoted(FILE *out, const char *text, char quote)
{
    fputc(quote, out);
    for (const char *p = text; *p != '\0'; p++) {
        if (*p == quote) {
            fputc(quote, out);
        }
        fputc(*p, out);
    }
    fputc(quote, out);
}

void sql_write_parts(FILE *out, const char *const *parts)
{
    const char *format = *parts++;
    for (const char *mark; (mark = strchr(format, '%')) != NULL; format = mark + 2, parts++) {
        sluice_assert(*parts != NULL && (mark[1] == 's' || mark[1] == 'I' || mark[1] == 'L'));
        fwrite(format, 1, (size_t)(mark - format), out);
        if (mark[1] == 's') {
            fputs(*parts, out);
        } else {
            write_quoted(out, *parts, mark[1] == 'I' ? '"' : '\'');
        }
    }
    sluice_assert(*parts == NULL);
    fputs(format, out);
}

struct sql *sql_begin_parts(struct sql *s, const char *const *parts)
{
    sql_begin(s);
    sql_write_parts(s->out, parts);
    return s;
}

bool sql_run(struct sql *s, struct duckdb *d, char err[ERR_MAX])
{
    fclose(s->out);
    bool ok = duckdb_run(d, s->text, err);
    free(s->text);
    return ok;
}

bool sql_rows(struct sql *s, struct duckdb *d, const struct rows_sink *sink, char err[ERR_MAX])
{
    fclose(s->out);
    bool ok = rows_run(d, s->text, sink, err);
    free(s->text);
    return ok;
}

char *sql_value(struct sql *s, struct duckdb *d)
{
    char err[ERR_MAX];
    fclose(s->out);
    char *value = rows_value(d, s->text, err);
    free(s->text);
    return value;
}

void sql_serialized(FILE *out, const char *query)
{
    /* DuckDB's value for "no location" is too large for jansson's integers. */
    sql_write(out,
              "replace(CAST(json_serialize_sql(%L) AS VARCHAR), "
              "'\"query_location\":18446744073709551615', '\"query_location\":9007199254740991')",
              query);
}

char *sql_tree(struct duckdb *d, const char *query)
{
    struct sql *s = sql_statement("SELECT tree FROM (SELECT ");
    sql_serialized(s->out, query);
    fputs(" AS tree) WHERE tree::JSON->>'error' = 'false'", s->out);
    return sql_value(s, d);
}
