/* block.h: what is in the records of a query's hidden stream. Stored data: what has the version 1 stays as it is.
 *
 *   block = u8 version = 1 | u8 kind | u32 plan | body                     little-endian
 *
 * Blocks of another plan are left out. BLOCK_ROWS: what a source, which is a shard that is read or a partition itself, has
 * for a partition:
 *
 *   body = u8 flags (1: the source has ended, 2: it was read to its end) | u32 origin | u32 shard | 16 B stream
 *        | 16 B first hash key | 16 B last hash key | feed...
 *   feed = u32 number of the feed in the plan | i64 clock | i64 greatest | u32 length | row...
 *   row  = u32 length of what follows | i64 time | i64 n | u32 length | key | cells (cells.h)
 *
 * origin: the first of Query.inputs with the source's stream, or BLOCK_PARTITIONS.
 * Times are microseconds since 1970. clock: no row comes from this source any more that arrived earlier; greatest: of the
 * times of the rows behind the last block, of all partitions. BLOCK_NEVER: there is none. Each feed that the source can
 * have rows for is there, with or without any.
 *
 * BLOCK_TABLE: a part of a reference table, as it was loaded. Every partition gets all parts; they take effect together:
 *
 *   body = u32 table (of Query.tables) | u64 load | u32 part | u32 parts | data
 *
 * The data of all parts, one behind the other, are those of the file: parts may end anywhere. Pure; it needs no DuckDB. */
#ifndef SLUICE_QUERY_BLOCK_H
#define SLUICE_QUERY_BLOCK_H

#include "proto/batch.h"
#include "proto/util/cursor.h"

#define BLOCK_NEVER INT64_MIN
#define BLOCK_PARTITIONS UINT32_MAX
enum { BLOCK_VERSION = 1, BLOCK_HEAD = 6, BLOCK_ROW = 24 };
enum block_kind { BLOCK_ROWS = 1, BLOCK_TABLE = 2 };

struct block_source {
    bool ended, at_end;
    uint32_t origin, shard;
    uint8_t stream[16]; /* of a partition: zeros */
    struct hash128 first, last;
};
struct block_feed {
    uint32_t number;
    int64_t clock, greatest;
    const uint8_t *rows;
    size_t len;
};
struct block_row {
    int64_t time, n;
    const char *key;
    uint32_t key_len;
    const uint8_t *cells;
    uint32_t cells_len;
};
struct block_table_part {
    uint32_t table, part, parts;
    uint64_t load; /* the greatest one that is complete is in force */
    const void *data;
    size_t len;
};

void block_begin(struct out_buffer *b, enum block_kind kind, uint32_t plan);
void block_put_source(struct out_buffer *b, const struct block_source *s);
void block_put_feed(struct out_buffer *b, const struct block_feed *f);
/* Begins a row. Its cells are to be appended, then block_row_end() with what this returned. */
size_t block_row_begin(struct out_buffer *b, int64_t time, int64_t n, const char *key,
                       uint32_t key_len);
static inline void block_row_end(struct out_buffer *b, size_t at)
{
    put_u32(b->data + at, (uint32_t)(b->len - at - 4));
}
/* A whole record for the hidden stream. `plan` is engine_plan()->id. */
void block_put_table_part(struct out_buffer *b, uint32_t plan, const struct block_table_part *p);

/* What follows reads. `c` is at the record's beginning; kind 0: it is of another plan or of a later version, and left out. */
unsigned block_open(struct cursor *c, uint32_t plan);
void block_take_source(struct cursor *c, struct block_source *s);
/* False: there is none left, or c->bad. */
bool block_take_feed(struct cursor *c, struct block_feed *f);
bool block_take_row(struct cursor *c, struct block_row *r);
bool block_take_table_part(struct cursor *c, struct block_table_part *p);

/* Which partition has the rows of a key. For ever the same. */
uint32_t block_partition_of(const char *key, size_t n, uint32_t partitions);

#endif
