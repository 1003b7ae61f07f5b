/* engine_blocks.c: rows that feeds picked, on their way to the partitions. */
#include "client/query/engine/engine_impl.h"

enum { HEAD = 128, FEED_HEAD = 24 };
#define DAY_US INT64_C(86400000000)
#define FIRST_TIME INT64_C(-62135596800000000) /* of the year 1 */
#define LAST_TIME INT64_C(253402300799999999)  /* of the year 9999 */

void blocks_clear(struct engine *e)
{
    for (size_t i = 0; i < e->n_feeds * e->partitions; i++) {
        e->run.blocks[i].len = 0;
        if (e->run.blocks[i].cap > 4 * ENGINE_BLOCK_MAX) {
            out_free(&e->run.blocks[i]);
        }
    }
    memset(e->run.sizes, 0, e->partitions * sizeof *e->run.sizes);
    for (size_t i = 0; i < e->n_feeds; i++) {
        e->run.greatest[i] = BLOCK_NEVER;
    }
}

size_t blocks_room(const struct engine *e)
{
    size_t heads = HEAD + e->n_feeds * FEED_HEAD;
    return e->block_max > heads ? e->block_max - heads : 0;
}

/* ---- a feed's rows so far ---- */

struct blocks_mark *blocks_mark(const struct engine *e, const struct engine_feed *f)
{
    struct blocks_mark *m = xcalloc(1, sizeof *m + e->partitions * sizeof *m->bytes);
    m->feed = f->number;
    m->greatest = e->run.greatest[f->number];
    m->strange = e->run.strange;
    for (uint32_t p = 0; p < e->partitions; p++) {
        m->bytes[p] = e->run.blocks[p * e->n_feeds + f->number].len;
    }
    return m;
}

void blocks_back(struct engine *e, const struct blocks_mark *m)
{
    e->run.greatest[m->feed] = m->greatest;
    e->run.strange = m->strange;
    for (uint32_t p = 0; p < e->partitions; p++) {
        struct out_buffer *b = &e->run.blocks[p * e->n_feeds + m->feed];
        e->run.sizes[p] -= b->len - m->bytes[p];
        b->len = m->bytes[p];
    }
}

/* ---- rows ---- */

static void add(struct engine *e, const struct engine_feed *f, uint32_t partition,
                const struct cells *c, uint64_t row)
{
    struct out_buffer *b = &e->run.blocks[partition * e->n_feeds + f->number];
    size_t key_len, before = b->len;
    const char *key = cells_text(&c[1], row, &key_len);
    size_t at = block_row_begin(b, push_number(&c[0], row), push_number(&c[2], row), key,
                                (uint32_t)key_len);
    for (size_t i = 3; i < f->scan.n; i++) {
        cells_put(&c[i], row, b);
    }
    block_row_end(b, at);
    e->run.sizes[partition] += b->len - before;
    e->run.widest = b->len - before > e->run.widest ? b->len - before : e->run.widest;
}

void blocks_add(void *user, const struct cells *c, uint64_t row)
{
    struct engine *e = user;
    const struct engine_feed *f = e->run.feed;
    size_t key_len;
    if (cells_null(&c[0], row) || cells_null(&c[1], row)) {
        return; /* without a time it is in no window */
    }
    int64_t time = push_number(&c[0], row), *greatest = &e->run.greatest[f->number];
    if (time < FIRST_TIME || time > LAST_TIME) {
        e->run.strange += (uint64_t)push_number(&c[2], row);
        return;
    }
    /* A clock that goes wrong by years must not close all windows. */
    bool sane = !f->is->event_time || e->run.clock == BLOCK_NEVER || time <= e->run.clock + DAY_US;
    *greatest = sane && time > *greatest ? time : *greatest;
    const char *key = cells_text(&c[1], row, &key_len);
    switch (f->is->spread) {
    case PLAN_BY_KEY:
        add(e, f, block_partition_of(key, key_len, e->partitions), c, row);
        break;
    case PLAN_ONE: /* other statements have others, so that the work is shared */
        add(e, f, (uint32_t)(e->run.of - e->statements) % e->partitions, c, row);
        break;
    case PLAN_ALL:
        for (uint32_t i = 0; i < e->partitions; i++) {
            add(e, f, i, c, row);
        }
    }
}

/* ---- blocks ---- */

static void begin(struct engine *e, const struct block_source *s, size_t record, uint32_t partition)
{
    struct said *o = &e->run.outputs;
    said_begin(o, ENGINE_HIDDEN, record, NULL, 0);
    o->v[o->n - 1].partition = partition;
    block_begin(&o->bytes, BLOCK_ROWS, e->id);
    block_put_source(&o->bytes, s);
}

/* How many bytes of whole rows fit. */
static size_t fitting(const uint8_t *rows, size_t len, size_t room)
{
    size_t n = 0;
    while (n < len && n + 4 + get_u32(rows + n) <= room) {
        n += 4 + get_u32(rows + n);
    }
    return n;
}

/* The clock comes with the last rows. */
void blocks_put(struct engine *e, const struct block_source *s, size_t record, uint32_t partition)
{
    struct said *o = &e->run.outputs;
    begin(e, s, record, partition);
    size_t room = blocks_room(e);
    for (uint32_t i = 0; i < e->n_feeds; i++) {
        const struct out_buffer *rows = &e->run.blocks[partition * e->n_feeds + i];
        if (e->run.clocks[i] == BLOCKS_NO_CLOCK) {
            continue;
        }
        const uint8_t *p = rows->len > 0 ? rows->data : (const uint8_t *)"";
        size_t at = 0, n;
        while (n = fitting(p + at, rows->len - at, room), at + n < rows->len) {
            const struct block_feed part = {.number = i,
                                            .clock = BLOCK_NEVER,
                                            .greatest = BLOCK_NEVER,
                                            .rows = p + at,
                                            .len = n};
            block_put_feed(&o->bytes, &part);
            said_end(o);
            begin(e, s, record, partition);
            at += n;
            room = blocks_room(e);
        }
        const struct block_feed feed = {.number = i,
                                        .clock = e->run.clocks[i],
                                        .greatest = e->run.greatest[i],
                                        .rows = p + at,
                                        .len = n};
        block_put_feed(&o->bytes, &feed);
        room -= n;
    }
    said_end(o);
}
