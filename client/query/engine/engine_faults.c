/* engine_faults.c: a row that makes a windowed statement fail, such as a text that it casts to a number. It is found by
 * halves, left out and told: one record must not stop a query for ever. The same rows give the same answer. */
#include "client/query/engine/engine_impl.h"
#include "proto/util/err.h"

enum { FAULTS_MAX = 1000 }; /* of one run */

static void ignore(void *user, const struct cells *cells, uint64_t row)
{
    (void)user;
    (void)cells;
    (void)row;
}

static bool fails(struct engine *e, struct row_table *rows, size_t from, size_t until)
{
    char why[ERR_MAX];
    rows->first = from;
    rows->last = until;
    bool ok = prepared_run(&e->run.of->query, ignore, e, why);
    rows->first = rows->last = 0;
    return !ok && !push_is_fatal(why);
}

/* The row that the statement sees as this one, in our memory; NULL: there are not so many. n: how many there are before. */
static uint8_t *row_at(const struct row_table *rows, size_t number, size_t *n)
{
    *n = 0;
    for (size_t i = 0; i < rows->n_spans; i++) {
        const struct row_span *s = &rows->spans[i];
        struct cursor c = {.p = s->p, .left = (size_t)(s->end - s->p)};
        const uint8_t *at = c.p;
        for (struct block_row row; block_take_row(&c, &row); at = c.p) {
            if (row.time >= s->from && row.time < s->until && (*n)++ == number) {
                return (uint8_t *)(uintptr_t)at;
            }
        }
    }
    return NULL;
}

/* The one feed of a stream; a join's rows are not judged one by one. NULL: there are several. */
static struct engine_feed *only_stream(struct engine_statement *s)
{
    struct engine_feed *only = NULL;
    for (size_t i = 0; i < s->is->n_feeds; i++) {
        if (s->feeds[i].from_stream && only != NULL) {
            return NULL;
        }
        only = s->feeds[i].from_stream ? &s->feeds[i] : only;
    }
    return only;
}

bool faults_leave_out(struct engine_task *t, const char *why)
{
    struct engine *e = t->engine;
    struct engine_statement *s = e->run.of;
    struct engine_feed *f = only_stream(s);
    size_t from = 0, until = 0, unused;
    if (f == NULL || push_is_fatal(why) || e->run.faults++ == FAULTS_MAX) {
        return false;
    }
    row_at(&f->kept, SIZE_MAX, &until);
    while (until - from > 1) {
        size_t middle = from + (until - from) / 2;
        if (fails(e, &f->kept, from, middle)) {
            until = middle;
        } else if (fails(e, &f->kept, middle, until)) {
            from = middle;
        } else {
            return false; /* they only fail together, as a sum that is too large */
        }
    }
    uint8_t *row = until > from ? row_at(&f->kept, from, &unused) : NULL;
    if (row == NULL || !fails(e, &f->kept, from, until)) {
        return false;
    }
    struct out_buffer one = {0};
    out_append(&one, row, 4 + get_u32(row));
    e->run.failed_rows += get_u64(row + 12);
    put_u64(row + 4, (uint64_t)KEPT_GONE); /* no window has such a time */
    struct row_table shown = f->kept;
    bool ok = error_rows(e, s, f, &one, why);
    f->kept = shown;
    out_free(&one);
    return ok;
}
