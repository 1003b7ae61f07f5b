/* engine_partition.c: blocks of the hidden stream, one after another: so what is said of each does not depend on which
 * came with it. */
#include "client/query/engine/engine_impl.h"

/* ---- a block ---- */

static bool damaged(struct engine *e)
{
    return engine_fail(e, "a record of the query's hidden stream is damaged");
}

/* The feed's statement and its number there. */
static void place_of(const struct engine *e, uint32_t number, unsigned *s, unsigned *f)
{
    for (*s = 0; e->statements[*s].is->n_feeds <= number; ++*s) {
        number -= (uint32_t)e->statements[*s].is->n_feeds;
    }
    *f = number;
}

static bool take_rows(struct engine_task *t, const struct block_feed *feed)
{
    struct engine *e = t->engine;
    const struct engine_feed *f = e->feeds[feed->number];
    struct cursor c = {.p = feed->rows, .left = feed->len};
    unsigned s, i;
    place_of(e, feed->number, &s, &i);
    for (struct block_row row; block_take_row(&c, &row);) {
        struct cursor cells = {.p = row.cells, .left = row.cells_len};
        for (size_t k = 3; k < f->scan.n; k++) {
            cell_check(&f->scan.types[k], &cells);
        }
        bool time_ok = row.time > -KEPT_TIME_MAX && row.time < KEPT_TIME_MAX;
        if (cells.bad || cells.left != 0 || !time_ok) {
            return damaged(e);
        }
        windows_add(t, s, i, &row);
    }
    return !c.bad || damaged(e);
}

static bool take_block(struct engine_task *t, struct cursor *c)
{
    struct engine *e = t->engine;
    struct block_source source;
    struct block_feed feed;
    block_take_source(c, &source);
    struct watermark_source *known = c->bad ? NULL : watermarks_source(&t->marks, &source);
    while (block_take_feed(c, &feed)) {
        if (feed.number >= e->n_feeds) {
            return damaged(e);
        }
        if (!take_rows(t, &feed)) {
            return false;
        }
        watermarks_feed(known, feed.number, feed.clock, feed.greatest);
    }
    if (c->bad) {
        return damaged(e);
    }
    watermarks_settle(&t->marks);
    return true;
}

/* ---- further steps ---- */

/* No row of the relation has an earlier time any more, as far as this partition makes them. INT64_MAX: it makes none. */
static int64_t clock_of(const struct engine_task *t, unsigned relation)
{
    const struct plan *p = t->engine->plan;
    int64_t clock = INT64_MAX;
    for (unsigned i = 0; i < p->n_statements; i++) {
        const struct plan_statement *s = &p->statements[i];
        if (s->inner && s->into == relation) {
            int64_t of = s->window == PLAN_EACH ? clock_of(t, s->relation) : windows_clock(t, i);
            clock = of < clock ? of : clock;
        }
    }
    return clock;
}

/* Blocks for the feeds whose rows are made here, if there is something to say. */
static void put_blocks(struct engine_task *t)
{
    struct engine *e = t->engine;
    bool news = false;
    struct block_source source = {.at_end = true, .origin = BLOCK_PARTITIONS, .shard = t->o.shard};
    hash_range(t->o.shard, e->partitions, &source.first, &source.last);
    for (size_t i = 0; i < e->n_feeds; i++) {
        e->run.clocks[i] =
            e->feeds[i]->from_stream ? clock_of(t, e->feeds[i]->is->relation) : BLOCKS_NO_CLOCK;
        if (e->run.clocks[i] != BLOCKS_NO_CLOCK && e->run.clocks[i] > t->clocks[i]) {
            t->clocks[i] = e->run.clocks[i];
            news = true;
        }
    }
    for (uint32_t p = 0; p < e->partitions; p++) {
        if (news || e->run.sizes[p] > 0) {
            blocks_put(e, &source, e->run.at, p);
        }
    }
    blocks_clear(e);
}

/* ---- records ---- */

static bool record(struct engine_task *t, const struct engine_record *r)
{
    struct engine *e = t->engine;
    struct cursor c = {.p = r->data, .left = r->data_len};
    bool ok = true;
    switch (block_open(&c, e->id)) {
    case BLOCK_ROWS:
        ok = take_block(t, &c);
        break;
    case BLOCK_TABLE:
        ok = tables_take(t, &c);
        break;
    default:
        return true; /* of another plan */
    }
    for (unsigned i = 0; i < e->plan->n_statements && ok; i++) {
        ok = e->plan->statements[i].window == PLAN_EACH || windows_advance(t, i);
    }
    ok = ok && push_inner(e);
    if (ok && e->further) {
        put_blocks(t);
    }
    return ok;
}

bool engine_partition_run(struct engine_task *t, const struct engine_input *in)
{
    struct engine *e = t->engine;
    bool ok = true;
    if (t->restored.len > 0 && !t->used) {
        return engine_fail(e, "pieces of the saved state are missing");
    }
    for (size_t i = 0; i < in->n && ok; i++) {
        e->run.at = i;
        ok = record(t, &in->records[i]);
    }
    if (ok && e->kept > e->kept_max) {
        return engine_fail(
            e,
            "the open windows have %llu MiB of rows, and the query has room for "
            "%llu: give it more memory, make windows shorter, or group by fewer keys",
            (unsigned long long)e->kept >> 20, (unsigned long long)e->kept_max >> 20);
    }
    return ok;
}
