/* record_metadata.h: columns for a record's headers, timestamp, binary key and data, and change.
 *
 * They are not among the built-in columns, because that would change SELECT * and the plans of
 * stored queries. A metadata column is a declared column with a path such as '[timestamp]'. That is
 * no JSON path, so an older worker refuses the query instead of reading NULLs. */
#ifndef SLUICE_QUERY_RECORD_METADATA_H
#define SLUICE_QUERY_RECORD_METADATA_H

#include "client/query/db/vectors.h"

enum metadata_kind {
    METADATA_TIMESTAMP,
    METADATA_HEADERS,
    METADATA_HEADER_LIST,
    METADATA_KEY,
    METADATA_NULL_VALUE,
    METADATA_DATA,
    METADATA_OPERATION,
    METADATA_UNAVAILABLE,
    METADATA_KINDS
};

struct metadata_column {
    const char *name; /* by which a statement can use it without a declaration */
    const char *path, *type;
    int type_id; /* enum duckdb_type */
};
extern const struct metadata_column metadata_columns[METADATA_KINDS];

/* Returns the column with this path, or NULL. */
const struct metadata_column *metadata_find_path(const char *path);
/* Returns the set of columns whose names occur in SQL text, with one bit for each kind. */
unsigned metadata_find_names(const char *sql);
/* Stores the column's value for a record in a row of the vector. */
void metadata_store(struct duckdb *d, void *vector, uint64_t row, const struct metadata_column *c,
                    const struct vector_record *r);

#endif
