/* vectors.h: stores strings and built-in stream columns in DuckDB vectors. */
#ifndef SLUICE_QUERY_VECTORS_H
#define SLUICE_QUERY_VECTORS_H

#include <stddef.h>

#include "client/formats/decoded_record.h"
#include "client/query/db/duckdb_api.h"
#include "client/query/db/stream_columns.h"
#include "proto/batch_extras.h"

void vector_null(struct duckdb *d, void *vector, uint64_t row);
/* Stores a string in the given row of the vector, or NULL if it is not valid UTF-8. */
void vector_text(struct duckdb *d, void *vector, uint64_t row, const void *p, size_t n);

struct vector_record {
    const void *key, *data;
    uint32_t key_len, data_len, shard;
    uint64_t offset, time_ms, shard_created_s;
    const struct batch_extras *extras;    /* may be NULL */
    const struct decoded_record *decoded; /* NULL unless the stream declares formats */
};
void vector_stream_column(struct duckdb *d, void *vector, uint64_t row, enum stream_column column,
                          const struct vector_record *r);

#endif
