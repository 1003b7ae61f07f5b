/* sql.h: builds SQL statements, quoting user-supplied identifiers and strings. */
#ifndef SLUICE_QUERY_SQL_H
#define SLUICE_QUERY_SQL_H

#include <stdio.h>

#include "client/query/db/duckdb.h"
#include "proto/util/err.h"

struct sql {
    char *text;
    size_t len;
    FILE *out; /* stream to which the caller writes the statement */
};
void sql_begin(struct sql *s);
/* Runs the statement and frees it. Returns false and fills err on failure. */
bool sql_run(struct sql *s, struct duckdb *d, char err[ERR_MAX]);
/* Runs the statement and frees it. Returns its single value, which the caller frees, or NULL if
 * there is none or the statement failed. */
char *sql_value(struct sql *s, struct duckdb *d);
/* Returns DuckDB's parse tree of the query as JSON, which the caller frees. Returns NULL if the
 * query is not a valid SELECT. */
char *sql_tree(struct duckdb *d, const char *query);

/* Writes an SQL expression that yields json_serialize_sql() of the query: a parse tree or an error,
 * as JSON. */
void sql_serialized(FILE *out, const char *query);

void sql_name(FILE *out, const char *name);
void sql_text(FILE *out, const char *text);

#endif
