/* engine_source.c: a portion of a shard that is read.
 *
 * It is cut where it was cut before, and in halves where a partition would get too large a block. Behind each cut every
 * partition gets a block, if only with the clock: so the number of an output among those of its record, by which workers
 * know whether it is written, does not depend on where the portion began. */
#include "client/query/engine/engine_impl.h"
#include "client/query/db/stream_columns.h"
#include "client/query/db/vectors.h"
#include "proto/util/err.h"

enum { AT, TIME, HEADS, SECOND_US = 1000000 };

/* ---- the portion as a table ---- */

struct source_reading {
    struct record_reader reader;
    size_t next;          /* record */
    int64_t heads[HEADS]; /* columns of the chunk; -1: not needed */
    int64_t known[STREAM_COLUMNS];
};

static int64_t arrival(uint64_t ms)
{
    return (int64_t)ms * 1000;
}

static size_t n_declared(const struct engine_relation *r)
{
    return r->is->columns.n - (r->is->kind != PLAN_TABLE ? STREAM_COLUMNS : 0);
}

static void *begin(struct table *t, const uint64_t *columns, size_t n)
{
    struct engine_relation *r = container_of(t, struct engine_relation, records);
    struct source_reading *s = xcalloc(1, sizeof *s);
    uint64_t *declared = xcalloc(n + 1, sizeof *declared);
    size_t *at = xcalloc(n + 1, sizeof *at), n_wanted = 0;
    memset(s->heads, 0xff, sizeof s->heads);
    memset(s->known, 0xff, sizeof s->known);
    for (size_t i = 0; i < n; i++) {
        if (columns[i] < HEADS) {
            s->heads[columns[i]] = (int64_t)i;
        } else if (columns[i] - HEADS < n_declared(r)) {
            declared[n_wanted] = columns[i] - HEADS;
            at[n_wanted++] = i;
        } else if (columns[i] < t->n) { /* else only the number of rows */
            s->known[columns[i] - HEADS - n_declared(r)] = (int64_t)i;
        }
    }
    record_reader_init(&s->reader, t->d, &r->format, declared, at, n_wanted);
    free(declared);
    free(at);
    s->next = r->engine->run.from;
    return s;
}

static void end(void *reading)
{
    struct source_reading *s = reading;
    record_reader_deinit(&s->reader);
    free(s);
}

static void put_known(const struct engine *e, const struct source_reading *s, void *chunk,
                      uint64_t row, size_t at)
{
    const struct engine_record *x = &e->run.records[at];
    const struct engine_task_options *o = &e->run.task->o;
    const struct vector_record record = {.key = x->key,
                                         .data = x->data,
                                         .key_len = x->key_len,
                                         .data_len = x->data_len,
                                         .shard = o->shard,
                                         .offset = x->offset,
                                         .time_ms = x->time_ms,
                                         .shard_created_s = o->created_s};
    struct duckdb *d = e->duckdb;
    const int64_t heads[HEADS] = {[AT] = (int64_t)at, [TIME] = arrival(x->time_ms)};
    for (size_t i = 0; i < HEADS; i++) {
        if (s->heads[i] >= 0) {
            void *vector = d->data_chunk_get_vector(chunk, (uint64_t)s->heads[i]);
            ((int64_t *)d->vector_get_data(vector))[row] = heads[i];
        }
    }
    for (size_t i = 0; i < STREAM_COLUMNS; i++) {
        if (s->known[i] >= 0) {
            vector_stream_column(d, d->data_chunk_get_vector(chunk, (uint64_t)s->known[i]), row,
                                 (enum stream_column)i, &record);
        }
    }
}

static uint64_t fill(struct table *t, void *reading, void *chunk)
{
    struct engine *e = container_of(t, struct engine_relation, records)->engine;
    struct source_reading *s = reading;
    char why[ERR_MAX];
    uint64_t row = 0;
    record_reader_chunk(&s->reader, chunk);
    while (row < DUCKDB_VECTOR && s->next < e->run.until) {
        size_t at = s->next++;
        const struct engine_record *x = &e->run.records[at];
        if (record_reader_row(&s->reader, row, x->data, x->data_len, why)) {
            put_known(e, s, chunk, row++, at);
        } else {
            error_record(e, at, NULL, why);
        }
    }
    return row;
}

bool source_table_open(struct engine_relation *r, char why[ERR_MAX])
{
    const Sluice__Query *q = r->engine->query;
    const Sluice__QueryInput *in = r->is->kind != PLAN_TABLE ? q->inputs[r->is->of] : NULL;
    const Sluice__QueryTable *table = in == NULL ? q->tables[r->is->of] : NULL;
    r->records = (struct table){.name = r->part,
                                .columns = r->columns,
                                .n = r->is->columns.n + HEADS,
                                .begin = begin,
                                .fill = fill,
                                .end = end};
    sluice_assert(n_declared(r) == (in != NULL ? in->n_columns : table->n_columns));
    bool ok = in != NULL ? record_format_init(&r->format, in->format, in->separator, in->columns,
                                              in->n_columns, r->types, why)
                         : record_format_init(&r->format, table->format, table->separator,
                                              table->columns, table->n_columns, r->types, why);
    return ok && table_open(&r->records, r->engine->duckdb, why);
}

/* ---- blocks ---- */

static bool reads(const struct engine_task *t, const struct engine_feed *f)
{
    const struct watermark_rule *r = &t->engine->rules[f->number];
    bool does = false;
    for (size_t i = 0; i < r->n_origins; i++) {
        does |= r->origins[i] == t->origin;
    }
    return does;
}

static void put_blocks(struct engine_task *t, size_t record, int64_t clock, bool ended, bool at_end)
{
    struct engine *e = t->engine;
    struct block_source source = {.ended = ended,
                                  .at_end = at_end,
                                  .origin = t->origin,
                                  .shard = t->o.shard,
                                  .first = t->o.first,
                                  .last = t->o.last};
    memcpy(source.stream, t->o.stream_id, sizeof source.stream);
    for (size_t i = 0; i < e->n_feeds; i++) {
        e->run.clocks[i] = reads(t, e->feeds[i]) ? clock : BLOCKS_NO_CLOCK;
    }
    for (uint32_t p = 0; p < e->partitions; p++) {
        blocks_put(e, &source, record, p);
    }
    blocks_clear(e);
}

static bool too_large(const struct engine *e)
{
    bool is = false;
    for (uint32_t p = 0; p < e->partitions; p++) {
        is |= e->run.sizes[p] > blocks_room(e);
    }
    return is;
}

/* ---- segments ---- */

/* The record in the middle that begins a new offset; `from`: there is none. */
static size_t middle(const struct engine *e, size_t from, size_t until)
{
    const struct engine_record *r = e->run.records;
    size_t at = from + (until - from) / 2;
    while (at < until && r[at].offset == r[at - 1].offset) {
        at++;
    }
    if (at == until) {
        at = from + (until - from) / 2;
        while (at > from && r[at].offset == r[at - 1].offset) {
            at--;
        }
    }
    return at;
}

/* Forgets what was made of these records. */
static void undo(struct engine *e, size_t from, size_t until, size_t outputs, size_t bytes)
{
    e->run.outputs.n = outputs;
    e->run.outputs.bytes.len = bytes;
    blocks_clear(e);
    for (size_t i = from; i < until; i++) {
        e->run.failed[i / 64] &= ~(1ULL << (i % 64));
    }
}

static bool segment(struct engine_task *t, const struct engine_input *in, size_t from, size_t until)
{
    struct engine *e = t->engine;
    size_t outputs = e->run.outputs.n, bytes = e->run.outputs.bytes.len;
    bool ok = true;
    for (unsigned i = 0; i < e->plan->n_relations && ok; i++) {
        const struct engine_relation *r = &e->relations[i];
        e->run.from = from;
        e->run.until = until;
        ok = r->stream == NULL || strcmp(r->stream, t->stream) != 0 || push_relation(e, i);
    }
    e->run.from = e->run.until = 0;
    ok = ok && push_inner(e);
    if (!ok || !e->plan->partitioned) {
        return ok;
    }
    size_t half = until - from > 1 && too_large(e) ? middle(e, from, until) : from;
    if (half > from) { /* what one record has goes into several blocks */
        undo(e, from, until, outputs, bytes);
        return segment(t, in, from, half) && segment(t, in, half, until);
    }
    t->told = arrival(e->run.records[until - 1].time_ms);
    put_blocks(t, until - 1, t->told, false, until == in->n && in->tip_ms != 0);
    return true;
}

/* ---- time alone ---- */

/* Could a window close by it? */
static bool tells_more(const struct engine_task *t, int64_t clock)
{
    const struct engine *e = t->engine;
    bool more = t->told == BLOCK_NEVER;
    for (size_t i = 0; i < e->plan->n_statements && !more && clock > t->told; i++) {
        const struct plan_statement *s = &e->plan->statements[i];
        bool waits = s->window != PLAN_ARRIVED || s->inner; /* for watermarks */
        for (size_t k = 0; k < s->n_feeds && !more && waits; k++) {
            if (!reads(t, &e->statements[i].feeds[k])) {
                continue;
            }
            bool borders =
                s->window == PLAN_HOP && !s->feeds[k].event_time && s->size_us % s->slide_us == 0;
            int64_t step = borders                       ? s->slide_us
                           : s->size_us / 10 > SECOND_US ? s->size_us / 10
                                                         : SECOND_US;
            more = borders ? kept_floor(clock, step) > kept_floor(t->told, step)
                           : clock - t->told >= step;
        }
    }
    return more;
}

bool engine_source_run(struct engine_task *t, const struct engine_input *in)
{
    size_t from = 0;
    bool ok = true;
    for (size_t i = 0; i < in->n_cuts && ok; i++) {
        size_t until = from;
        while (until < in->n && in->records[until].offset <= in->cuts[i]) {
            until++;
        }
        ok = until == from || segment(t, in, from, until);
        from = until;
    }
    ok = ok && (from == in->n || segment(t, in, from, in->n));
    /* Of an ended shard the tip says nothing of its children. */
    int64_t clock = in->tip_ms != 0 && !in->ended ? arrival(in->tip_ms) : t->told;
    if (ok && t->engine->plan->partitioned &&
        (in->ended || (in->tip_ms != 0 && tells_more(t, clock)))) {
        /* A block of its own: where an earlier worker has written those of the records, they are left out. */
        put_blocks(t, SIZE_MAX, clock, in->ended, in->tip_ms != 0);
        t->told = clock;
    }
    return ok;
}
