/* rows.h: the rows of a statement's result as texts. */
#ifndef SLUICE_QUERY_ROWS_H
#define SLUICE_QUERY_ROWS_H

#include <stddef.h>

#include "client/query/db/duckdb.h"
#include "proto/util/err.h"

struct row_text {
    const char *p; /* NULL: there is no value. Not ended by a zero */
    size_t n;
};
struct rows_sink {
    /* Before the first row. May be NULL. False: no row is wanted. */
    bool (*begin)(void *user, const char *const *names, size_t n);
    /* False: enough. */
    bool (*row)(void *user, const struct row_text *values, size_t n);
    void *user;
};

/* Runs a SELECT, and gives each row while the next ones are still being made. Other statements have few columns or none:
 * those that are no texts and no BIGINT are left out. False: `why` has DuckDB's words. */
bool rows_run(struct duckdb *d, const char *sql, const struct rows_sink *sink, char why[ERR_MAX]);
/* The same for a query of any types: all columns become texts. */
bool rows_query(struct duckdb *d, const char *query, const struct rows_sink *sink,
                char why[ERR_MAX]);
/* After a failure of a text that has the query in it: if the query is wrong by itself, `why` becomes its own message, which
 * does not quote what was put around it. */
void rows_explain(struct duckdb *d, const char *query, char why[ERR_MAX]);
/* The one value of a one-row result; to be freed. NULL: there is none, or `why` says what failed. */
char *rows_value(struct duckdb *d, const char *sql, char why[ERR_MAX]);

#endif
