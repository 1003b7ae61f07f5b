/* parquet.h: rows of JSON as a file of Apache Parquet. */
#ifndef SLUICE_QUERY_PARQUET_H
#define SLUICE_QUERY_PARQUET_H

#include "client/query/db/duckdb.h"
#include "proto/util/err.h"

struct parquet_column {
    const char *name;
    const char *
        type; /* string, int, bigint, double, boolean, timestamp, date, json or decimal(P,S); "": string */
    const char *path; /* customer.id, or $.customer.id; "$": the whole row; "": the name */
};
struct parquet_options {
    const char *rows;        /* file with a JSON object on each line */
    const char *to;          /* file that is written */
    bool in_place;           /* write `to` itself, not a temporary file that replaces it */
    const char *compression; /* snappy, gzip, zstd or uncompressed */
    const struct parquet_column *columns;
    size_t n_columns; /* 0: found from the rows */
    /* A row whose value does not fit its column is left out, and told by its number. */
    void (*refused)(int64_t row, void *user);
    void *user;
};
/* The same rows give the same bytes. False: `why`. */
bool parquet_write(struct duckdb *d, const struct parquet_options *o, char why[ERR_MAX]);

#endif
