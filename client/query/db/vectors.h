/* vectors.h: members of records, and what their stream knows of them, in vectors of DuckDB. */
#ifndef SLUICE_QUERY_VECTORS_H
#define SLUICE_QUERY_VECTORS_H

#include "client/query/db/duckdb_api.h"
#include "client/query/db/fields.h"
#include "client/query/db/stream_columns.h"

void vector_null(struct duckdb *d, void *vector, uint64_t row);
/* Bytes that are no text are NULL. */
void vector_text(struct duckdb *d, void *vector, uint64_t row, const void *p, size_t n);
/* The vector's type is that of the field. */
void vector_field(struct duckdb *d, void *vector, uint64_t row, const struct field *f,
                  const struct field_value *v);

struct vector_record {
    const void *key, *data;
    uint32_t key_len, data_len, shard;
    uint64_t offset, time_ms, shard_created_s;
};
void vector_known(struct duckdb *d, void *vector, uint64_t row, enum stream_column column,
                  const struct vector_record *r);

#endif
