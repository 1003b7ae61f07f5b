/* rows.h: delivers the result rows of a statement as strings. */
#ifndef SLUICE_QUERY_ROWS_H
#define SLUICE_QUERY_ROWS_H

#include <stddef.h>

#include "client/query/db/duckdb.h"
#include "proto/util/err.h"

struct row_text {
    const char *p; /* not NUL-terminated; NULL for SQL NULL */
    size_t n;
};
struct rows_sink {
    /* Optional callback with the column names, before the first row. Returns false to skip all
     * rows. */
    bool (*begin)(void *user, const char *const *names, size_t n);
    /* Called for each row. Returns false to stop. */
    bool (*row)(void *user, const struct row_text *values, size_t n);
    void *user;
};

/* Runs a statement and streams its rows to the sink. Only VARCHAR and BIGINT values are delivered;
 * other types appear as NULL. Returns false on failure, with DuckDB's message in err. */
bool rows_run(struct duckdb *d, const char *sql, const struct rows_sink *sink, char err[ERR_MAX]);
/* Like rows_run(), but casts every column of the query to a string. */
bool rows_query(struct duckdb *d, const char *query, const struct rows_sink *sink,
                char err[ERR_MAX]);
/* Like rows_query(), but delivers each row as one value: a JSON object on one line. Values of the
 * type JSON keep all their digits. NaN and the infinities become strings. `cases` is "", or further
 * clauses of the CASE that encodes COLUMNS(*). */
bool rows_query_json(struct duckdb *d, const char *query, const char *cases,
                     const struct rows_sink *sink, char err[ERR_MAX]);
/* Improves the error of a statement that wraps `query`. If the query fails to prepare on its own,
 * replaces err with that message, which does not quote the wrapper. */
void rows_explain(struct duckdb *d, const char *query, char err[ERR_MAX]);
/* Returns the first value of the query's first row, which the caller frees. Returns NULL if there
 * is none (err is then empty) or if the query fails (err has the reason). */
char *rows_value(struct duckdb *d, const char *sql, char err[ERR_MAX]);

#endif
