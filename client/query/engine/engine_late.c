/* engine_late.c: counts and reports the rows that arrive after the watermark has passed them. */
#include "client/query/engine/engine_impl.h"

static const char *get_reason(const struct engine *e, enum lateness kind)
{
    static const char *const reasons[LATENESS_KINDS] = {
        [LATE_FOR_ALL_WINDOWS] = "it came after its last window had been closed. A longer "
                                 "`delay :=` waits for such rows",
        [LATE_FOR_SOME_WINDOWS] = "it came after some of its windows had been closed, and is only "
                                  "in the others. A longer `delay :=` waits for such rows",
        [LATE_FOR_OPERATOR] = "it came after the watermark had passed its time. A longer "
                              "`delay :=` waits for such rows",
        [LATE_FOR_INTERVAL] = "the join had already dropped rows that it could match. To wait for "
                              "such rows, read the stream with watermark() and a `delay :=`",
        [LATE_FOR_EARLIER_ROWS] = "this version came after the watermark had passed its time, so "
                                  "only later rows can see it. A longer `delay :=` waits for it"};
    if (kind == LATE_FOR_PLAN) {
        return "the query was updated, and its previous version could not process it";
    }
    return engine_is_version_2(e) ? reasons[kind] : "it came after its last window had been closed";
}

void late_add(struct engine_task *t, const struct engine_feed *f, const struct received_row *r,
              enum lateness kind)
{
    struct engine *e = t->engine;
    const char *reason = get_reason(e, kind);
    const struct rejection rejection = {.reason = reason,
                                        .reason_len = strlen(reason),
                                        .line = e->plan->statements[f->statement].line,
                                        .late = kind != LATE_FOR_PLAN};
    struct block_row rest = r->row; /* its n counts the rows that have no source record */
    row_order order = f->has_order ? window_row_order(rest.cells + rest.cells_len) : 0;
    if (f->has_order && !row_order_is_computed(order) && rest.n > 0) {
        rejections_add(e, order, &rejection);
        rest.n = 0;
    }
    for (struct cursor list = r->records; record_list_take(&list, &order); rest.n--) {
        rejections_add(e, order, &rejection);
    }
    if (rest.n > 0) {
        *(rejection.late ? &e->run.counts.late : &e->run.counts.failed) += (uint64_t)rest.n;
        block_put_row(&t->states[f->statement].feeds[f->index].late[kind], &rest);
    }
}

bool late_report_rows(struct engine_task *t, unsigned s)
{
    struct engine *e = t->engine;
    bool ok = true;
    for (size_t f = 0; f < e->plan->statements[s].n_feeds; f++) {
        for (enum lateness kind = 0; kind < LATENESS_KINDS && ok; kind++) {
            struct out_buffer *rows = &t->states[s].feeds[f].late[kind];
            ok = rows->len == 0 ||
                 error_feed_rows(e, &e->statements[s].feeds[f], rows, get_reason(e, kind));
            rows->len = 0;
        }
    }
    return ok;
}
