/* sql.h: builds SQL statements, quoting user-supplied identifiers and strings. */
#ifndef SLUICE_QUERY_SQL_H
#define SLUICE_QUERY_SQL_H

#include <stdio.h>

#include "client/query/db/rows.h"
#include "proto/util/err.h"

struct sql {
    char *text;
    size_t len;
    FILE *out; /* stream to which the caller writes the statement */
};
void sql_begin(struct sql *s);
/* Writes a format with string arguments, like PostgreSQL's format(): %s is SQL, %I an identifier
 * and %L a string literal. */
#define sql_write(out, ...) sql_write_parts(out, (const char *const[]){__VA_ARGS__, NULL})
void sql_write_parts(FILE *out, const char *const *parts);
/* Begins a statement with the text of sql_write(). The result is valid in the enclosing block. */
#define sql_statement(...) \
    sql_begin_parts(&(struct sql){0}, (const char *const[]){__VA_ARGS__, NULL})
struct sql *sql_begin_parts(struct sql *s, const char *const *parts);

/* Runs the statement and frees it. Returns false and fills err on failure. */
bool sql_run(struct sql *s, struct duckdb *d, char err[ERR_MAX]);
/* Like sql_run(), but streams the rows to the sink. */
bool sql_rows(struct sql *s, struct duckdb *d, const struct rows_sink *sink, char err[ERR_MAX]);
/* Runs the statement and frees it. Returns its single value, which the caller frees, or NULL if
 * there is none or the statement failed. */
char *sql_value(struct sql *s, struct duckdb *d);
/* Returns DuckDB's parse tree of the query as JSON, which the caller frees. Returns NULL if the
 * query is not a valid SELECT. */
char *sql_tree(struct duckdb *d, const char *query);

/* Writes an SQL expression that yields json_serialize_sql() of the query: a parse tree or an error,
 * as JSON. */
void sql_serialized(FILE *out, const char *query);

#endif
