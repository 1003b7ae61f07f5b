/* block.c: see block.h. */
#include "client/query/engine/block.h"

#include "proto/crc32c.h"

enum { HAS_ENDED = 1, IS_AT_END = 2, SOURCE_IDS = 48 };

void block_begin(struct out_buffer *b, enum block_kind kind, uint32_t plan)
{
    out_u8(b, BLOCK_VERSION);
    out_u8(b, (uint8_t)kind);
    out_u32(b, plan);
}

void block_put_source(struct out_buffer *b, const struct block_source *s)
{
    out_u8(b, (uint8_t)((s->ended ? HAS_ENDED : 0) | (s->at_end ? IS_AT_END : 0)));
    out_u32(b, s->origin);
    out_u32(b, s->shard);
    out_append(b, s->stream, sizeof s->stream);
    out_append(b, s->first.b, sizeof s->first.b);
    out_append(b, s->last.b, sizeof s->last.b);
}

void block_put_feed(struct out_buffer *b, unsigned plan_version, const struct block_feed *f)
{
    out_u32(b, f->number);
    out_i64(b, f->clock);
    out_i64(b, f->times.greatest);
    if (plan_version >= 2) {
        out_i64(b, f->times.newest);
        out_i64(b, f->times.ahead);
    }
    out_u32(b, (uint32_t)f->len);
    out_append(b, f->rows, f->len);
}

size_t block_put_row(struct out_buffer *b, const struct block_row *r)
{
    size_t at = block_row_begin(b, r->time, r->n, r->key, r->key_len);
    out_append(b, r->cells, r->cells_len);
    block_row_end(b, at);
    return b->len - at;
}

void block_put_table_part(struct out_buffer *b, uint32_t plan, const struct block_table_part *p)
{
    block_begin(b, BLOCK_TABLE, plan);
    out_u32(b, p->table);
    out_i64(b, (int64_t)p->load);
    out_u32(b, p->part);
    out_u32(b, p->parts);
    out_append(b, p->data, p->len);
}

void block_put_finish(struct out_buffer *b, uint32_t plan, const struct block_finish *f)
{
    block_begin(b, BLOCK_FINISH, plan);
    out_u64(b, f->generation);
    out_u32(b, f->step);
    if (f->is_partial) {
        out_u8(b, f->continues_joins);
        out_append(b, f->statements.bits, sizeof f->statements.bits);
    }
}

unsigned block_open(struct cursor *c, uint32_t plan)
{
    uint8_t version = cursor_u8(c), kind = cursor_u8(c);
    uint32_t id = cursor_u32(c);
    bool known = kind >= BLOCK_ROWS && kind <= BLOCK_RESULTS;
    return !c->bad && version == BLOCK_VERSION && id == plan && known ? kind : 0;
}

void block_take_source(struct cursor *c, struct block_source *s)
{
    uint8_t flags = cursor_u8(c);
    *s = (struct block_source){.ended = (flags & HAS_ENDED) != 0,
                               .at_end = (flags & IS_AT_END) != 0};
    s->origin = cursor_u32(c);
    s->shard = cursor_u32(c);
    const uint8_t *p = cursor_take(c, SOURCE_IDS);
    if (p != NULL) {
        memcpy(s->stream, p, 16);
        memcpy(s->first.b, p + 16, 16);
        memcpy(s->last.b, p + 32, 16);
    }
}

bool block_take_feed(struct cursor *c, unsigned plan_version, struct block_feed *f)
{
    if (c->bad || c->left == 0) {
        return false;
    }
    f->number = cursor_u32(c);
    f->clock = cursor_i64(c);
    f->times.greatest = cursor_i64(c);
    f->times.newest = plan_version >= 2 ? cursor_i64(c) : BLOCK_NEVER;
    f->times.ahead = plan_version >= 2 ? cursor_i64(c) : BLOCK_NEVER;
    f->len = cursor_u32(c);
    f->rows = cursor_take(c, f->len);
    return !c->bad;
}

bool block_take_table_part(struct cursor *c, struct block_table_part *p)
{
    p->table = cursor_u32(c);
    p->load = (uint64_t)cursor_i64(c);
    p->part = cursor_u32(c);
    p->parts = cursor_u32(c);
    p->len = c->left;
    p->data = cursor_take(c, p->len);
    return !c->bad && p->part < p->parts;
}

bool block_take_finish(struct cursor *c, struct block_finish *f)
{
    *f = (struct block_finish){.generation = cursor_u64(c)};
    f->step = cursor_u32(c);
    f->is_partial = c->left > 0;
    if (f->is_partial) {
        f->continues_joins = cursor_bool(c);
        cursor_bytes(c, f->statements.bits, sizeof f->statements.bits);
    }
    return !c->bad;
}

/* Returns false if the feeds do not have the layout of this plan version. */
static bool count_feed_records(struct cursor c, unsigned plan_version, uint64_t *n)
{
    *n = 0;
    for (struct block_feed feed; block_take_feed(&c, plan_version, &feed);) {
        struct cursor rows = {.p = feed.rows, .left = feed.len};
        for (struct block_row row; block_take_row(&rows, &row);) {
            *n += row.n > 0 ? (uint64_t)row.n : 1;
        }
        c.bad |= rows.bad;
    }
    return !c.bad;
}

uint64_t block_count_records(const uint8_t *data, size_t len)
{
    struct cursor c = {.p = data, .left = len};
    unsigned kind = len >= BLOCK_HEAD ? block_open(&c, get_u32(data + 2)) : 0;
    if (kind != BLOCK_ROWS) {
        return kind == 0;
    }
    struct block_source source;
    uint64_t n;
    block_take_source(&c, &source);
    return count_feed_records(c, 2, &n) || count_feed_records(c, 1, &n) ? n : 1;
}

uint32_t block_partition_of(const char *key, size_t n, uint32_t partitions)
{
    uint32_t h = crc32c(0, key, n); /* a CRC is linear, so mix its bits */
    h = (h ^ h >> 16) * 0x85ebca6bU;
    h = (h ^ h >> 13) * 0xc2b2ae35U;
    h ^= h >> 16;
    return (uint32_t)((uint64_t)h * partitions >> 32);
}
