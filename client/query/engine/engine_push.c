/* engine_push.c: rows of a relation run through all that reads them: statements that look at each row by itself, and
 * feeds, which pick rows for partitions. */
#include <math.h>

#include "client/query/engine/encode.h"
#include "client/query/engine/engine_impl.h"
#include "proto/util/err.h"

/* ---- what DuckDB refuses ---- */

/* Its own trouble, or that of a row? */
bool push_is_fatal(const char *why)
{
    static const char *const kinds[] = {"Out of Memory", "INTERNAL", "FATAL", "INTERRUPT"};
    bool fatal = false;
    for (size_t i = 0; i < ARRAY_LEN(kinds); i++) {
        fatal |= strncmp(why, kinds[i], strlen(kinds[i])) == 0;
    }
    return fatal;
}

bool push_fail(struct engine *e, const char *why)
{
    unsigned line = e->run.of->is->line;
    e->dead |= strncmp(why, "INTERNAL", 8) == 0 || strncmp(why, "FATAL", 5) == 0;
    if (strncmp(why, "Out of Memory", 13) == 0) {
        return engine_fail(e,
                           "line %u: the statement needs more memory than the query has. Give the "
                           "query more (memory), make the window shorter, or group by fewer keys",
                           line);
    }
    return engine_fail(e, "line %u: %.900s", line, why);
}

/* ---- results ---- */

/* What the statement's function adds to the row. */
static const struct row_result *added(struct engine *e, struct engine_statement *s,
                                      const struct push_row *r, struct row_result answers[8])
{
    const struct row_function *f = s->is->function;
    struct engine_task *t = e->run.task;
    double inputs[64];
    for (size_t i = 0; i < 8; i++) {
        answers[i] = (struct row_result){.number = NAN};
    }
    if (t->windows == NULL || f->n_inputs > ARRAY_LEN(inputs)) {
        return answers;
    }
    for (size_t i = 0; i < f->n_inputs; i++) {
        inputs[i] = cells_number(&r->cells[f->inputs[i]], r->row);
    }
    row_state_next(t->windows[s - e->statements].function, inputs, answers);
    return answers;
}

static void add_json(struct engine_statement *s, size_t n, const struct row_result *a,
                     struct out_buffer *out)
{
    out->len--; /* the closing bracket */
    for (size_t i = 0; i < s->n_added; i++) {
        if (n + i > 0) {
            out_u8(out, ',');
        }
        out_append(out, s->names[n + i].data, s->names[n + i].len);
        if (a[i].text != NULL) {
            encode_text(out, a[i].text, strlen(a[i].text));
        } else {
            encode_double(out, a[i].number);
        }
    }
    out_u8(out, '}');
}

static void add_cells(size_t n, const struct row_result *a, struct out_buffer *out)
{
    for (size_t i = 0; i < n; i++) {
        bool there = a[i].text != NULL || !isnan(a[i].number);
        out_u8(out, there);
        if (a[i].text != NULL) {
            out_u32(out, (uint32_t)strlen(a[i].text));
            out_append(out, a[i].text, strlen(a[i].text));
        } else if (there) {
            out_append(out, &a[i].number, sizeof a[i].number);
        }
    }
}

static void to_target(struct engine *e, struct engine_statement *s, const struct push_row *r,
                      const struct row_result *a)
{
    struct said *o = &e->run.outputs;
    size_t n = s->query.n - s->first, key_len = 0;
    const char *key = cells_null(r->key, r->row) ? NULL : cells_text(r->key, r->row, &key_len);
    said_begin(o, (int)s->is->into, r->at, key, key_len);
    if (e->plan->targets[s->is->into].format == SLUICE__QUERY_FORMAT__QUERY_CSV) {
        encode_csv_row(&o->bytes, r->cells, n, r->row);
        for (size_t i = 0; i < s->n_added; i++) {
            out_u8(&o->bytes, ',');
            if (a[i].text != NULL) {
                encode_text(&o->bytes, a[i].text, strlen(a[i].text));
            } else if (!isnan(a[i].number)) {
                encode_double(&o->bytes, a[i].number);
            }
        }
    } else {
        encode_json_row(&o->bytes, r->cells, s->names, n, r->row);
        if (s->n_added > 0) {
            add_json(s, n, a, &o->bytes);
        }
    }
    said_end(o);
}

void push_result(struct engine *e, struct engine_statement *s, const struct push_row *r)
{
    struct row_result answers[8];
    size_t said =
        e->run.outputs.bytes.len + (s->is->inner ? e->relations[s->is->into].portion.len : 0);
    if (e->run.broken || said > e->said_max) {
        engine_fail(e,
                    "line %u: its results together need more memory than the query has. Give the "
                    "query more, make windows shorter, or group by fewer keys",
                    s->is->line);
        return;
    }
    const struct row_result *a = s->n_added > 0 ? added(e, s, r, answers) : NULL;
    if (!s->is->inner) {
        to_target(e, s, r, a);
        return;
    }
    struct engine_relation *into = &e->relations[s->is->into];
    size_t at = block_row_begin(&into->portion, r->time, (int64_t)r->at, NULL, 0);
    for (size_t i = 0; i < s->query.n - s->first; i++) {
        cells_put(&r->cells[i], r->row, &into->portion);
    }
    add_cells(s->n_added, a, &into->portion);
    block_row_end(&into->portion, at);
    into->n++;
}

int64_t push_number(const struct cells *c, uint64_t row)
{
    return cells_null(c, row) ? 0 : (int64_t)get_u64(c->data + row * 8);
}

static void each_result(void *user, const struct cells *c, uint64_t row)
{
    struct engine *e = user;
    const struct push_row r = {.at = (size_t)push_number(&c[0], row),
                               .time = push_number(&c[1], row),
                               .key = &c[2],
                               .cells = c + 3,
                               .row = row};
    push_result(e, e->run.of, &r);
}

/* ---- running ---- */

/* What the present relation shows to DuckDB. */
static void show(struct engine *e, struct engine_relation *r, size_t from, size_t until)
{
    if (r->is->kind == PLAN_INNER) {
        r->rows.first = from;
        r->rows.last = until;
    } else {
        e->run.from = from;
        e->run.until = until;
    }
}

static void leave_out(struct engine *e, struct engine_relation *r, size_t i, const char *why)
{
    if (r->is->kind != PLAN_INNER) {
        error_record(e, i, NULL, why);
        return;
    }
    struct cursor c = {.p = r->portion.data, .left = r->portion.len};
    struct block_row row;
    for (size_t k = 0; k <= i; k++) {
        sluice_assert(block_take_row(&c, &row));
    }
    error_record(e, (size_t)row.n, &row, why);
}

/* Rows for partitions. False: DuckDB cannot work on one, or there is one that fits in no block. */
static bool run_feed(struct engine *e, char why[ERR_MAX])
{
    struct engine_run *x = &e->run;
    struct blocks_mark *before = blocks_mark(e, x->feed);
    x->widest = 0;
    bool ok = prepared_run(&x->feed->scan, blocks_add, e, why);
    if (ok && x->widest > blocks_room(e)) {
        err_set(why,
                "a row has %zu KiB, and %zu fit: leave out columns that the statement does not "
                "need",
                x->widest >> 10, blocks_room(e) >> 10);
        blocks_back(e, before);
        ok = false;
    }
    free(before);
    return ok;
}

/* A row that cannot be worked on is found by halves, and left out. */
static bool run(struct engine *e, struct engine_relation *r, size_t from, size_t until)
{
    struct engine_run *x = &e->run;
    char why[ERR_MAX];
    show(e, r, from, until);
    bool ok = x->feed != NULL ? run_feed(e, why) : prepared_run(&x->of->query, each_result, e, why);
    if (ok) {
        return !x->broken;
    }
    if (push_is_fatal(why)) {
        return push_fail(e, why);
    }
    if (until - from == 1) {
        leave_out(e, r, from, why);
        return true;
    }
    size_t middle = from + (until - from) / 2;
    return run(e, r, from, middle) && run(e, r, middle, until);
}

bool push_relation(struct engine *e, unsigned relation)
{
    struct engine_relation *r = &e->relations[relation];
    bool inner = r->is->kind == PLAN_INNER, ok = true;
    size_t from = inner ? 0 : e->run.from, until = inner ? r->n : e->run.until;
    r->span = (struct row_span){.p = r->portion.data,
                                .end = r->portion.data + r->portion.len,
                                .from = INT64_MIN,
                                .until = INT64_MAX};
    r->rows.spans = &r->span;
    r->rows.n_spans = inner;
    for (size_t i = 0; i < e->plan->n_statements && ok && until > from; i++) {
        struct engine_statement *s = &e->statements[i];
        e->run.of = s;
        e->run.feed = NULL;
        if (s->is->window == PLAN_EACH && s->is->relation == relation) {
            ok = run(e, r, from, until);
        }
        for (size_t k = 0; k < s->is->n_feeds && ok; k++) {
            e->run.feed = &s->feeds[k];
            ok = s->feeds[k].is->relation != relation || run(e, r, from, until);
        }
    }
    show(e, r, from, until);
    r->rows.n_spans = 0;
    return ok;
}

bool push_inner(struct engine *e)
{
    bool ok = true;
    for (size_t i = 0; i < e->plan->n_relations; i++) {
        struct engine_relation *r = &e->relations[e->order[i]];
        ok = ok && (r->n == 0 || push_relation(e, e->order[i]));
        r->portion.len = r->n = 0;
    }
    return ok;
}
