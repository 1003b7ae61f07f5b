/* parquet.h: converts JSON rows to an Apache Parquet file. */
#ifndef SLUICE_QUERY_PARQUET_H
#define SLUICE_QUERY_PARQUET_H

#include "client/query/db/duckdb.h"
#include "proto/util/err.h"

struct parquet_column {
    const char *name;
    /* string, int, bigint, double, boolean, timestamp, date, json or decimal(P,S); "" means
     * string */
    const char *type;
    /* JSON path, as customer.id or $.customer.id; "$" for the whole row; "" to use `name` */
    const char *path;
};
struct parquet_options {
    const char *rows;        /* path of the input file, which has one JSON object per line */
    const char *to;          /* path of the output file */
    bool in_place;           /* write `to` itself, not a temporary file that replaces it */
    const char *compression; /* snappy, gzip, zstd or uncompressed */
    const struct parquet_column *columns;
    size_t n_columns; /* 0 to infer the columns from the rows */
    /* Called with the 0-based number of each row that is omitted because a value does not fit its
     * column. */
    void (*refused)(int64_t row, void *user);
    void *user;
};
/* Writes the Parquet file. The same rows always produce the same bytes. Returns false and fills err
 * on failure. */
bool parquet_write(struct duckdb *d, const struct parquet_options *o, char err[ERR_MAX]);

#endif
