/* lower_interval.c: gives a join the interval within which its rows can match by event time. */
#include <string.h>

#include "client/query/plan/join_spans.h"
#include "client/query/plan/lower_join.h"
#include "client/query/plan/time_bounds.h"
#include "client/query/plan/time_expression.h"

const char *view_compute_time(struct lowering *l, struct row_view *v, json_t *e)
{
    const char *sql = lower_sql(l, e), *type = view_type_of(l, v, sql);
    if (!time_is_type(type)) {
        lower_refuse(l,
                     "the time of this join must be a TIMESTAMP of its own side, but is %s: "
                     "convert it with to_timestamp(), epoch_ms() or CAST(... AS TIMESTAMPTZ)",
                     type != NULL ? type : "not found there");
        return NULL;
    }
    return view_compute_one(l, v, time_to_us_sql(l->planner, sql, type));
}

static bool is_declared_time(const struct row_view *v, json_t *e)
{
    return view_has_watermark(v) && v->slide.time != NULL && tree_same(e, v->slide.time);
}

/* Lets the rows that the view has filtered out advance its watermark, if they have the time e. The
 * results of a step by event time need not, because they follow that step's watermark. */
static void set_progress(struct lowering *l, struct row_view *v, json_t *e)
{
    struct planner *p = l->planner;
    const char *rows = v->slide.all_rows, *time = lower_sql(l, e);
    struct plan_columns c = {.v = NULL};
    const char *scan = NULL;
    if (rows != NULL && !v->event_timed &&
        view_describe(l, v, planner_text(p, "SELECT try(%s) FROM (%s)", time, rows), &c) &&
        c.n == 1) {
        scan = probe_scan_sql(p, rows, time_to_us_sql(p, time, c.v[0].type));
    }
    v->slide.filtered = scan != NULL;
    v->slide.progress = scan != NULL ? scan : probe_scan_sql(p, v->sql, v->slide.time_id);
    plan_columns_free(&c);
}

bool view_set_event_time(struct lowering *l, struct row_view *v, json_t *e, int64_t delay_us)
{
    const char *column = tree_id(l, e);
    v->slide.delay_us = view_has_watermark(v) ? v->slide.delay_us : delay_us;
    if (is_declared_time(v, e)) {
        return true;
    }
    v->slide.time = e;
    v->slide.time_id = view_compute_time(l, v, e);
    if (v->slide.time_id == NULL) {
        return false;
    }
    set_progress(l, v, e);
    for (size_t i = 0; i < v->n_columns; i++) {
        v->columns[i].is_time = column != NULL && strcmp(v->columns[i].id, column) == 0;
    }
    return true;
}

/* Returns a span with two limits, preferably one of a declared time, or NULL. Equal times alone are
 * usually a key, such as a date, and say nothing about the order of the rows. */
static const struct join_span *choose_span(const struct join_spans *spans,
                                           const struct operator_input in[2], bool declared)
{
    const struct join_span *first = NULL;
    for (const struct join_span *s = spans->v; s < spans->v + spans->n; s++) {
        if (s->is_integer || s->lower == -OPERATOR_UNBOUNDED || s->upper == OPERATOR_UNBOUNDED) {
            continue;
        }
        if (is_declared_time(in[0].view, s->times[0]) ||
            is_declared_time(in[1].view, s->times[1])) {
            return s;
        }
        first = first == NULL && !s->is_equality ? s : first;
    }
    return declared ? NULL : first;
}

/* A side without watermark() has the delay of the other one, unless it is the result of a step by
 * event time, which has already waited. */
static bool declare_times(struct lowering *l, const struct join_span *span,
                          struct operator_input in[2])
{
    int64_t delays[2] = {in[1].view->slide.delay_us, in[0].view->slide.delay_us};
    for (size_t i = 0; i < 2; i++) {
        struct row_view *v = in[i].view;
        if (!view_set_event_time(l, v, span->times[i], v->event_timed ? 0 : delays[i])) {
            return false;
        }
        list_add(l, &in[i].columns, v->slide.time_id);
        v->slide.time = NULL; /* a result has the later time of its two rows */
    }
    return true;
}

bool interval_prepare(struct lowering *l, const struct join_spans *spans,
                      struct operator_spec *spec, struct operator_input in[2])
{
    bool has_watermark = false, waited = false, is_possible = true;
    for (size_t i = 0; i < 2; i++) {
        has_watermark |= view_has_watermark(in[i].view);
        waited |= in[i].view->watermarked && in[i].view->event_timed;
        is_possible &= !in[i].view->updating;
    }
    const struct join_span *span = is_possible ? choose_span(spans, in, has_watermark) : NULL;
    bool declared = span != NULL && (has_watermark || waited);
    span = span == NULL && is_possible ? choose_span(spans, in, false) : span;
    if (span != NULL && (declared || spec->lifetime_us == OPERATOR_UNBOUNDED)) {
        spec->lifetime_us = OPERATOR_UNBOUNDED;
        spec->interval = (struct operator_interval){.mode = declared ? OPERATOR_INTERVAL_DECLARED
                                                                     : OPERATOR_INTERVAL_LEARNED,
                                                    .lower_us = span->lower,
                                                    .upper_us = span->upper};
    }
    if (declared) {
        return declare_times(l, span, in);
    }
    bool ok = true;
    for (size_t i = 0; i < 2 && ok; i++) {
        memset(&in[i].view->slide, 0, sizeof in[i].view->slide);
        if (span != NULL && spec->interval.mode == OPERATOR_INTERVAL_LEARNED) {
            list_add(l, &in[i].columns, view_compute_time(l, in[i].view, span->times[i]));
            ok = in[i].columns.v[0] != NULL;
        }
    }
    return ok;
}

void interval_add_probes(struct lowering *l, struct plan_statement *s)
{
    for (size_t i = 0; i < 2 && s->spec->interval.mode == OPERATOR_INTERVAL_LEARNED; i++) {
        const struct plan_feed *f = &s->feeds[i];
        const char *time = f->columns.v[f->n_keys].name;
        const char *scan = probe_feed_sql(l->planner, f, id_expression(l, time));
        probe_add(s, f->relation, scan != NULL ? scan : probe_scan_sql(l->planner, f->scan, time),
                  0);
    }
}
