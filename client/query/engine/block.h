/* block.h: the records of a query's hidden stream. This is stored data, whose layout must not
 * change. No I/O and no DuckDB calls.
 *
 *   block = u8 format = 1 | u8 kind | u32 plan id | body                     little-endian
 *
 * A plan reads only its own blocks, so its id also separates the layouts of its versions.
 *
 * BLOCK_ROWS has the rows that a *source*, which is a source shard or a partition, sends to one
 * partition:
 *
 *   body = u8 flags (1: the source has ended, 2: it was read to its end) | u32 origin | u32 shard
 *        | 16 B stream id | 16 B first hash key | 16 B last hash key | feed...
 *   feed = u32 number in the plan | i64 clock | i64 greatest
 *        | i64 newest | i64 ahead (both only in version 2) | u32 length | row...
 *   row  = u32 length of the rest | i64 time | i64 n | u32 length | key | cells (db/cells.h)
 *
 * Times are microseconds since the epoch. In version 1, a block has every feed for which the source
 * can have rows. In version 2, it omits the feeds that have no rows and need no clock, and:
 * - A row that is not pre-aggregated ends with its row_order as a UHUGEINT cell. Its n is 1, or -1
 *   for a retraction or a delete record.
 * - A pre-aggregated row with event time ends with its records (record_list.h) and a u32, the
 *   length of that list. The partition does not store them.
 * - The feed number after the plan's last one has rejected records. A row's time is 1 if they were
 *   late, n is the statement's line, the key is the reason, and the cells are a record list.
 *
 * BLOCK_TABLE has one part of a reference table. Every partition gets all parts, which take effect
 * together. Their data, concatenated, is the table's file; a part may end anywhere:
 *
 *   body = u32 index into Query.tables | u64 load | u32 part | u32 parts | data
 *
 * BLOCK_FINISH, from feature level 15, ends the input of one step of a plan that an update
 * replaces. The step then writes the results of all rows that wait for a watermark:
 *
 *   body = u64 generation of the update | u32 step
 *        | optional: u8 1 if joins are rebuilt | the statements that end (statement_set.h)
 *
 * BLOCK_RESULTS, from feature level 15, has the corrections that an update makes to its targets. A
 * row's n is the target, and its cells are the data, which a delete record lacks. Its time is 1 if
 * the result did not fit into a block.
 *
 *   body = row... */
#ifndef SLUICE_QUERY_BLOCK_H
#define SLUICE_QUERY_BLOCK_H

#include "client/query/plan/statement_set.h"
#include "proto/batch.h"
#include "proto/util/cursor.h"

#define BLOCK_NEVER INT64_MIN       /* no time */
#define BLOCK_PARTITIONS UINT32_MAX /* the origin of blocks that partitions send */
enum {
    BLOCK_VERSION = 1,
    BLOCK_HEAD = 6,
    BLOCK_ROW = 24,       /* bytes of a row without its key and cells */
    BLOCK_ORDER_CELL = 17 /* bytes of the cell with the row_order */
};
enum block_kind { BLOCK_ROWS = 1, BLOCK_TABLE = 2, BLOCK_FINISH = 3, BLOCK_RESULTS = 4 };

struct block_source {
    bool ended, at_end;
    uint32_t origin; /* the first of Query.inputs with the source's stream, or BLOCK_PARTITIONS */
    uint32_t shard;
    uint8_t stream[16]; /* zeros for a partition */
    struct hash128 first, last;
};
/* The times of the rows that a source has had for all partitions since its previous block. They
 * are BLOCK_NEVER if there were no rows. */
struct block_times {
    int64_t greatest; /* in version 2, a row counts only up to its arrival time */
    int64_t newest;   /* version 2: the latest arrival time */
    int64_t ahead;    /* version 2: the greatest time, without that limit */
};
#define BLOCK_NO_TIMES ((struct block_times){BLOCK_NEVER, BLOCK_NEVER, BLOCK_NEVER})
struct block_feed {
    uint32_t number;
    int64_t clock; /* no further row of this source has an earlier arrival time */
    struct block_times times;
    const uint8_t *rows;
    size_t len;
};
struct block_row {
    int64_t time;
    int64_t n; /* the number of records that the row represents */
    const char *key;
    uint32_t key_len;
    const uint8_t *cells;
    uint32_t cells_len;
};
struct block_table_part {
    uint32_t table, part, parts;
    uint64_t load; /* the complete load with the greatest number is in effect */
    const void *data;
    size_t len;
};
struct block_finish {
    uint64_t generation;
    uint32_t step;
    bool is_partial; /* the next two members are set; otherwise all statements end */
    bool continues_joins;
    struct statement_set statements;
};

/* ---- writing ---- */

void block_begin(struct out_buffer *b, enum block_kind kind, uint32_t plan);
void block_put_source(struct out_buffer *b, const struct block_source *s);
void block_put_feed(struct out_buffer *b, unsigned plan_version, const struct block_feed *f);
/* Begins a row. The caller appends its cells, and then passes the result to block_row_end(). */
static inline size_t block_row_begin(struct out_buffer *b, int64_t time, int64_t n, const char *key,
                                     uint32_t key_len)
{
    size_t at = b->len;
    uint8_t *p = out_reserve(b, BLOCK_ROW + key_len);
    put_u64(p + 4, (uint64_t)time);
    put_u64(p + 12, (uint64_t)n);
    put_u32(p + 20, key_len);
    if (key_len > 0) {
        memcpy(p + BLOCK_ROW, key, key_len);
    }
    b->len += BLOCK_ROW + key_len;
    return at;
}
static inline void block_row_end(struct out_buffer *b, size_t at)
{
    put_u32(b->data + at, (uint32_t)(b->len - at - 4));
}
/* Appends a whole row. Returns its size. */
size_t block_put_row(struct out_buffer *b, const struct block_row *r);
/* Writes a whole record for the hidden stream. `plan` is engine_id(). */
void block_put_table_part(struct out_buffer *b, uint32_t plan, const struct block_table_part *p);
void block_put_finish(struct out_buffer *b, uint32_t plan, const struct block_finish *f);

/* ---- reading ---- */

/* Reads a record's header. Returns its kind, or 0 if it has another plan or a later format. */
unsigned block_open(struct cursor *c, uint32_t plan);
void block_take_source(struct cursor *c, struct block_source *s);
/* Returns the number of records that the rows of a block of any plan represent. A block that cannot
 * be parsed counts as one. */
uint64_t block_count_records(const uint8_t *data, size_t len);
/* These four return false at the end of the data, or if it is damaged, which sets c->bad. */
bool block_take_feed(struct cursor *c, unsigned plan_version, struct block_feed *f);
bool block_take_table_part(struct cursor *c, struct block_table_part *p);
bool block_take_finish(struct cursor *c, struct block_finish *f);
static inline bool block_take_row(struct cursor *c, struct block_row *r)
{
    if (c->bad || c->left == 0) {
        return false;
    }
    uint32_t len = cursor_u32(c);
    const uint8_t *p = cursor_take(c, len);
    if (p == NULL || len < BLOCK_ROW - 4 || get_u32(p + 16) > len - (BLOCK_ROW - 4)) {
        c->bad = true;
        return false;
    }
    r->time = (int64_t)get_u64(p);
    r->n = (int64_t)get_u64(p + 8);
    r->key_len = get_u32(p + 16);
    r->key = (const char *)p + 20;
    r->cells = p + 20 + r->key_len;
    r->cells_len = len - 20 - r->key_len;
    return true;
}
/* These two return the size and the time of the valid row at p. */
static inline size_t block_row_size(const uint8_t *p)
{
    return 4 + (size_t)get_u32(p);
}
static inline int64_t block_row_time(const uint8_t *p)
{
    return (int64_t)get_u64(p + 4);
}

/* Returns the partition that has the rows of a key. The result must never change. */
uint32_t block_partition_of(const char *key, size_t n, uint32_t partitions);

#endif
