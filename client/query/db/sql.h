/* sql.h: statements that are put together, with users' names and texts quoted. */
#ifndef SLUICE_QUERY_SQL_H
#define SLUICE_QUERY_SQL_H

#include <stdio.h>

#include "client/query/db/duckdb.h"
#include "proto/util/err.h"

struct sql {
    char *text;
    size_t len;
    FILE *out; /* write to it */
};
void sql_begin(struct sql *s);
/* Ends and runs it. False: `why`. */
bool sql_run(struct sql *s, struct duckdb *d, char why[ERR_MAX]);
/* Ends it, and returns the one value of its one row; to be freed. NULL: it has none, or failed. */
char *sql_value(struct sql *s, struct duckdb *d);
/* How DuckDB understands a query, as JSON; to be freed. NULL: it is no SELECT. */
char *sql_tree(struct duckdb *d, const char *query);

/* SQL of the text that json_serialize_sql() gives for a query, which may be an error. */
void sql_serialized(FILE *out, const char *query);

void sql_name(FILE *out, const char *name);
void sql_text(FILE *out, const char *text);

#endif
