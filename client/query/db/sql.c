/* sql.c: see sql.h. */
#include "client/query/db/sql.h"

#include <stdlib.h>

#include "client/query/db/rows.h"
#include "proto/base.h"
#include "proto/util/err.h"

void sql_begin(struct sql *s)
{
    s->out = open_memstream(&s->text, &s->len);
    sluice_assert(s->out != NULL);
}

bool sql_run(struct sql *s, struct duckdb *d, char err[ERR_MAX])
{
    fclose(s->out);
    bool ok = duckdb_run(d, s->text, err);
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
    fputs("replace(CAST(json_serialize_sql(", out);
    sql_text(out, query);
    /* DuckDB's value for "no location" is too large for jansson's integers. */
    fputs(") AS VARCHAR), '\"query_location\":18446744073709551615', "
          "'\"query_location\":9007199254740991')",
          out);
}

char *sql_tree(struct duckdb *d, const char *query)
{
    struct sql s;
    sql_begin(&s);
    fputs("SELECT tree FROM (SELECT ", s.out);
    sql_serialized(s.out, query);
    fputs(" AS tree) WHERE tree::JSON->>'error' = 'false'", s.out);
    return sql_value(&s, d);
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

void sql_name(FILE *out, const char *name)
{
    write_quoted(out, name, '"');
}

void sql_text(FILE *out, const char *text)
{
    write_quoted(out, text, '\'');
}
