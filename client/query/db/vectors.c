/* vectors.c: see vectors.h. */
#include "client/query/db/vectors.h"

#include <stdio.h>
#include <string.h>

#include "proto/seqno.h"
#include "proto/utf8.h"

void vector_null(struct duckdb *d, void *vector, uint64_t row)
{
    d->vector_ensure_validity_writable(vector);
    d->vector_get_validity(vector)[row / 64] &= ~(1ULL << (row % 64));
}

void vector_text(struct duckdb *d, void *vector, uint64_t row, const void *p, size_t n)
{
    if (utf8_valid(p, n)) {
        d->vector_assign_string_element_len(vector, row, p, n);
    } else {
        vector_null(d, vector, row);
    }
}

void vector_stream_column(struct duckdb *d, void *vector, uint64_t row, enum stream_column column,
                          const struct vector_record *r)
{
    char text[SEQNO_TEXT_MAX];
    switch (column) {
    case STREAM_PARTITION_KEY:
        if (r->decoded != NULL && r->decoded->key.n > 0) {
            vector_text(d, vector, row, r->decoded->key.p, r->decoded->key.n);
        } else {
            vector_text(d, vector, row, r->key, r->key_len);
        }
        break;
    case STREAM_DATA:
        if (r->decoded != NULL && r->decoded->kind != DECODED_FAILED) { /* empty for a delete */
            vector_text(d, vector, row, r->decoded->value.p,
                        r->decoded->kind == DECODED_ROW ? r->decoded->value.n : 0);
        } else {
            vector_text(d, vector, row, r->data, r->data_len);
        }
        break;
    case STREAM_ARRIVAL_TIME:
        ((int64_t *)d->vector_get_data(vector))[row] = (int64_t)r->time_ms * 1000;
        break;
    case STREAM_SHARD_ID:
        snprintf(text, sizeof text, "shardId-%012u", r->shard);
        vector_text(d, vector, row, text, strlen(text));
        break;
    default: {
        struct seqno n = {.shard_created_s = r->shard_created_s,
                          .shard = r->shard,
                          .offset = r->offset,
                          .time_s = r->time_ms / 1000};
        seqno_format(&n, text);
        vector_text(d, vector, row, text, strlen(text));
    }
    }
}
