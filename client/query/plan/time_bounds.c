/* time_bounds.c: see time_bounds.h.
 *
 * A feed's time expression is followed back to each step that sends it rows:
 * - A window, or an operator by event time, outputs no time that is more than a constant before its
 *   clock.
 * - An operator by arrival time outputs no time before the watermark of its input, which a probe
 *   measures. A join may also output a stored row, so the other side's watermark counts as well,
 *   minus the most by which the join's condition lets the two times differ.
 *
 * If that fails for any step, as for a join without a limit in time, the feed gets no bounds. */
#include "client/query/plan/time_bounds.h"

#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "client/query/plan/join_spans.h"
#include "client/query/plan/lineage.h"
#include "client/query/plan/time_expression.h"
#include "proto/base.h"
#include "proto/util/array.h"
#include "proto/util/str.h"

enum { FROM_SOURCES = 1, FROM_PARTITIONS = 2 };
enum { STEPS_VISITED_MAX = 500 }; /* for one feed */
#define LAG_MAX_US OPERATOR_INTERVAL_MAX_US

struct found_bound {
    struct plan_time_bound bound;
    const char *scan; /* of its probe, or NULL */
    unsigned relation;
    struct plan_statement *session; /* that needs clock_by_start, or NULL */
};

struct bound_search {
    struct planner *planner;
    const uint8_t *origins; /* by relation */
    struct found_bound found[PLAN_BOUNDS_MAX];
    size_t n;
    bool may_probe;
    unsigned visited;
};

/* The time that is followed, as an expression over the current step's rows. */
struct followed_time {
    json_t *e;       /* in microseconds */
    int64_t lag_us;  /* the feed's time is at most this much earlier */
    bool after_step; /* another step with a clock of its own comes between */
};

/* ---- probes ---- */

const char *probe_scan_sql(struct planner *p, const char *rows, const char *time)
{
    return planner_text(p,
                        "SELECT max(__t) AS __time, CAST(NULL AS VARCHAR) AS __key, max(__at) AS "
                        "__at FROM (SELECT try(%s) AS __t, __time, __at FROM (%s)) WHERE __t <= "
                        "__time + " PLAN_AHEAD_MAX_SQL " HAVING count(*) > 0",
                        time, rows);
}

unsigned probe_add(struct plan_statement *s, unsigned relation, const char *scan, int64_t delay_us)
{
    size_t index = plan_count_feeds(s);
    sluice_assert(s->n_probes < PLAN_PROBES_MAX);
    s->n_probes++;
    s->feeds = xrealloc(s->feeds, (index + 1) * sizeof *s->feeds);
    s->feeds[index] = (struct plan_feed){.relation = relation,
                                         .spread = PLAN_ONE,
                                         .scan = xstrdup(scan),
                                         .event_time = true,
                                         .delay_us = delay_us};
    return (unsigned)index;
}

/* ---- helpers ---- */

static bool add_bound(struct bound_search *b, struct found_bound found)
{
    if (llabs(found.bound.lag_us) > LAG_MAX_US) {
        return false;
    }
    for (struct found_bound *old = b->found; old < b->found + b->n; old++) {
        if (old->scan == NULL && found.scan == NULL && old->session == found.session &&
            old->bound.lag_us >= found.bound.lag_us) {
            return true;
        }
    }
    if (b->n == PLAN_BOUNDS_MAX) {
        return false;
    }
    b->found[b->n++] = found;
    return true;
}

static bool add_clock_bound(struct bound_search *b, int64_t lag_us)
{
    return add_bound(b, (struct found_bound){.bound = {.lag_us = lag_us}});
}

static bool is_column_named(json_t *e, const char *name)
{
    return json_array_size(json_object_get(e, "column_names")) == 1 &&
           strcasecmp(tree_column_name(e), name) == 0;
}

/* Returns an expression over a feed's columns as one over its relation, or NULL. */
static json_t *trace_scan(struct planner *p, const struct plan_feed *f, json_t *e)
{
    const char *table;
    return lineage_trace(p, f->scan, e, &table);
}

const char *probe_feed_sql(struct planner *p, const struct plan_feed *f, json_t *e)
{
    json_t *unfiltered = trace_scan(p, f, e);
    const char *time = planner_expression_text(p, unfiltered != NULL ? unfiltered : e);
    const char *rows =
        unfiltered != NULL ? planner_text(p, "SELECT * FROM part_%u", f->relation) : f->scan;
    return time != NULL ? probe_scan_sql(p, rows, time) : NULL;
}

/* Returns the time of a feed's rows as an expression over its relation, or NULL. */
static json_t *get_feed_time(struct planner *p, const struct plan_feed *f)
{
    json_t *time = trace_scan(p, f, planner_expression(p, "__time"));
    json_t *of_each_row = tree_get_argument(time, "max");
    return of_each_row != NULL ? of_each_row : time;
}

/* Returns true if e, over a feed's columns, is the feed's time plus time->offset_us. */
static bool is_feed_time(struct planner *p, const struct plan_feed *f, json_t *e,
                         struct shifted_time *time)
{
    const struct shifted_time own = time_find_base(p, get_feed_time(p, f), false);
    *time = time_find_base(p, trace_scan(p, f, e), true);
    time->offset_us -= own.offset_us;
    return own.base != NULL && time->base != NULL && tree_same(own.base, time->base);
}

/* ---- steps ---- */

static bool follow_relation(struct bound_search *b, unsigned relation, struct followed_time t);

/* Follows a time over a feed's columns, if the step's results are at most `age_us` later than the
 * feed's rows that they contain. */
static bool follow_feed(struct bound_search *b, const struct plan_feed *f, struct followed_time t,
                        int64_t age_us)
{
    struct planner *p = b->planner;
    struct shifted_time time;
    if (t.e != NULL && is_feed_time(p, f, t.e, &time)) {
        return add_clock_bound(b, t.lag_us + age_us - time.offset_us);
    }
    if (t.e == NULL || f->event_time) {
        return false;
    }
    bool may_probe = b->may_probe;
    size_t n = b->n;
    b->may_probe = false;
    bool has_clocks = b->origins[f->relation] == FROM_PARTITIONS &&
                      follow_relation(b, f->relation,
                                      (struct followed_time){.e = trace_scan(p, f, t.e),
                                                             .lag_us = t.lag_us + age_us,
                                                             .after_step = true});
    b->may_probe = may_probe;
    if (has_clocks) {
        return true;
    }
    b->n = n;
    const char *scan = may_probe ? probe_feed_sql(p, f, t.e) : NULL;
    return scan != NULL &&
           add_bound(b, (struct found_bound){.bound = {.age_us = age_us, .lag_us = t.lag_us},
                                             .scan = scan,
                                             .relation = f->relation});
}

static bool follow_window(struct bound_search *b, struct plan_statement *s,
                          const struct plan_feed *f, struct followed_time t)
{
    const struct shifted_time outer = time_find_base(b->planner, t.e, true);
    struct shifted_time own = {0};
    int64_t lag_us = t.lag_us - outer.offset_us;
    if (is_column_named(outer.base, "window_end")) {
        return add_clock_bound(b, lag_us - 1); /* a result's time is just before the end */
    }
    if (!is_column_named(outer.base, "window_start")) {
        if (!is_feed_time(b->planner, f, t.e, &own)) {
            return false;
        }
        lag_us = t.lag_us - own.offset_us;
    }
    if (s->window != PLAN_SESSION) {
        return add_clock_bound(b, lag_us + s->size_us - 1);
    }
    /* The last rows of sessions are in order, so they need not wait for a long session. */
    return !t.after_step && !own.picks_last &&
           add_bound(b, (struct found_bound){.bound = {.lag_us = lag_us}, .session = s});
}

/* Renames the columns of an operator's result to those of one of its feeds. */
struct feed_mapping {
    const struct plan_statement *statement;
    size_t input;
};

/* tree_find() visitor. Returns true at a column that the feed does not have. */
static bool map_to_feed(json_t *e, void *user)
{
    const struct feed_mapping *m = user;
    const struct plan_statement *s = m->statement;
    json_t *names = json_object_get(e, "column_names");
    if (!tree_is(e, "COLUMN_REF")) {
        return false;
    }
    const char *name = json_string_value(json_array_get(names, 0));
    size_t at = ARRAY_INDEX_OF(s->columns.v, s->columns.n, .name, name);
    if (m->input == 1) {
        size_t left = s->feeds[0].columns.n;
        at = at >= left ? at - left + s->feeds[1].n_keys : SIZE_MAX;
    }
    const struct plan_columns *columns = &s->feeds[m->input].columns;
    return at >= columns->n || json_array_set_new(names, 0, json_string(columns->v[at].name)) != 0;
}

/* Returns an expression over an operator's result as one over a feed's columns, or NULL. */
static json_t *trace_operator(struct planner *p, const struct plan_statement *s, size_t input,
                              json_t *e)
{
    json_t *copy = planner_own_tree(p, json_deep_copy(e));
    return tree_find(copy, map_to_feed, &(struct feed_mapping){s, input}) == NULL ? copy : NULL;
}

/* Returns the microseconds per unit of the integer that e converts to a time, or 0. */
static int64_t get_epoch_unit(json_t *e)
{
    return tree_get_argument(e, "to_timestamp") != NULL     ? 1000000
           : tree_get_argument(e, "epoch_ms") != NULL       ? 1000
           : tree_get_argument(e, "make_timestamp") != NULL ? 1
                                                            : 0;
}

/* Returns the other side's time, with the lag that makes it a limit of t, which is on the side
 * `input`. Its expression is NULL if the span gives none. */
static struct followed_time cross_span(struct planner *p, const struct join_span *span,
                                       size_t input, struct followed_time t)
{
    const struct shifted_time time = time_find_base(p, t.e, false);
    int64_t reach = input == 0 ? span->upper : -span->lower;
    int64_t unit = span->is_integer ? get_epoch_unit(time.base) : 1;
    json_t *value = json_array_get(json_object_get(time.base, "children"), 0);
    const char *other = planner_expression_text(p, span->times[!input]);
    bool applies = reach != OPERATOR_UNBOUNDED && unit != 0 && other != NULL &&
                   tree_same(span->is_integer ? value : time.base,
                             time_find_base(p, span->times[input], false).base);
    if (!applies) {
        return (struct followed_time){0};
    }
    other = planner_text(p, "epoch_us(%s(%s))",
                         span->is_integer ? tree_text(time.base, "function_name") : "", other);
    t.e = planner_expression(p, other);
    t.lag_us += reach * unit - time.offset_us;
    return t;
}

static bool follow_join(struct bound_search *b, const struct plan_statement *s, size_t input,
                        struct followed_time t)
{
    struct planner *p = b->planner;
    const struct join_spans *spans = p->facts[s->into].spans;
    const struct operator_interval *interval = &s->spec->interval;
    struct followed_time own = t;
    own.e = trace_operator(p, s, input, t.e);
    if (s->spec->lookup || spans == NULL) {
        return input == 0 && s->spec->lookup && follow_feed(b, &s->feeds[0], own, 0);
    }
    if (interval->mode == OPERATOR_INTERVAL_DECLARED) {
        int64_t reach = input == 0 ? interval->upper_us : -interval->lower_us;
        return follow_feed(b, &s->feeds[input], own, reach > 0 ? reach : 0);
    }
    for (size_t i = 0; i < spans->n && !s->feeds[input].event_time; i++) {
        struct followed_time other = cross_span(p, &spans->v[i], input, t);
        if (other.e != NULL) {
            other.e = trace_operator(p, s, !input, other.e);
            return follow_feed(b, &s->feeds[input], own, 0) &&
                   follow_feed(b, &s->feeds[!input], other, 0);
        }
    }
    return spans->slides && follow_feed(b, &s->feeds[input], own, s->spec->lifetime_us);
}

/* Returns the microseconds of an operand of a function of times, or NULL. */
static json_t *convert_operand(struct planner *p, json_t *operand)
{
    const char *sql = planner_expression_text(p, operand);
    return sql != NULL
               ? planner_expression(p, planner_text(p, "epoch_us(CAST(%s AS TIMESTAMPTZ))", sql))
               : NULL;
}

/* The greatest of a time of each side is not before the time of the row that came last. */
static bool follow_later_side(struct bound_search *b, const struct plan_statement *s,
                              struct shifted_time greatest, struct followed_time t)
{
    json_t *operands = json_object_get(greatest.base, "children");
    bool ok = !s->spec->lookup && !s->feeds[0].event_time;
    t.lag_us -= greatest.offset_us;
    for (size_t input = 0; input < 2 && ok; input++) {
        t.e = NULL;
        for (size_t i = 0; i < json_array_size(operands) && t.e == NULL; i++) {
            json_t *operand = json_array_get(operands, i);
            t.e = tree_is_constant(operand)
                      ? NULL
                      : trace_operator(b->planner, s, input, convert_operand(b->planner, operand));
        }
        ok = follow_feed(b, &s->feeds[input], t, 0);
    }
    return ok;
}

static bool follow_operator(struct bound_search *b, const struct plan_statement *s,
                            struct followed_time t)
{
    if (s->spec->kind == OPERATOR_JOIN) {
        const struct shifted_time time = time_find_base(b->planner, t.e, false);
        return strcasecmp(tree_text(time.base, "function_name"), "greatest") == 0
                   ? follow_later_side(b, s, time, t)
                   : follow_join(b, s, trace_operator(b->planner, s, 0, t.e) == NULL, t);
    }
    t.e = trace_operator(b->planner, s, 0, t.e);
    return s->spec->ordered && follow_feed(b, &s->feeds[0], t, 0);
}

static bool follow_statement(struct bound_search *b, struct plan_statement *s,
                             struct followed_time t)
{
    if (s->window == PLAN_OPERATOR) {
        return follow_operator(b, s, t);
    }
    if (s->window == PLAN_EACH && (b->origins[s->relation] & FROM_PARTITIONS) == 0) {
        return true; /* these rows come directly from source shards */
    }
    const char *table = NULL;
    t.e = lineage_trace(b->planner, s->sql, t.e, &table);
    if (t.e == NULL || s->window == PLAN_EACH) {
        return follow_relation(b, s->relation, t);
    }
    size_t feed = strtoul(strrchr(table, '_') + 1, NULL, 10);
    if (feed >= s->n_feeds || s->window == PLAN_SLIDE) {
        return false;
    }
    return s->window == PLAN_ARRIVED ? follow_feed(b, &s->feeds[feed], t, 0)
                                     : follow_window(b, s, &s->feeds[feed], t);
}

/* Follows each operand of a function that returns one of them. */
static bool follow_operands(struct bound_search *b, unsigned relation, json_t *operands,
                            struct followed_time t)
{
    bool ok = true;
    for (size_t i = 0; i < json_array_size(operands) && ok; i++) {
        t.e = convert_operand(b->planner, json_array_get(operands, i));
        ok = follow_relation(b, relation, t);
    }
    return ok;
}

/* Returns true if a join of two streams writes the relation, directly or through PLAN_EACH. */
static bool comes_from_join(const struct plan *plan, unsigned relation)
{
    bool found = false;
    for (size_t i = 0; i < plan->n_statements && !found; i++) {
        const struct plan_statement *s = &plan->statements[i];
        if (s->inner && s->into == relation) {
            found = s->spec != NULL ? s->spec->kind == OPERATOR_JOIN && !s->spec->lookup
                                    : s->window == PLAN_EACH && comes_from_join(plan, s->relation);
        }
    }
    return found;
}

/* Returns the length of the unit to which e rounds its second operand down, or 0. */
static int64_t get_rounding_us(struct planner *p, json_t *e)
{
    static const char *const names[] = {"date_trunc", "datetrunc", "time_bucket"};
    const char *name = tree_text(e, "function_name");
    json_t *operands = json_object_get(e, "children"), *unit = json_array_get(operands, 0);
    struct time_range length;
    if (!str_in_list_ignoring_case(name, names, ARRAY_LEN(names)) ||
        json_array_size(operands) != 2) {
        return 0;
    }
    if (strcasecmp(name, "time_bucket") != 0) {
        const char *sql = planner_expression_text(p, unit);
        unit = planner_expression(
            p, planner_text(p, "CAST('1 ' || (%s) AS INTERVAL)", sql != NULL ? sql : "NULL"));
    }
    return time_evaluate_interval(p, unit, &length) && length.greatest > 0 ? length.greatest : 0;
}

static bool follow_relation(struct bound_search *b, unsigned relation, struct followed_time t)
{
    static const char *const choices[] = {"least", "greatest"};
    struct plan *plan = b->planner->plan;
    if (t.e == NULL || ++b->visited > STEPS_VISITED_MAX || llabs(t.lag_us) > LAG_MAX_US ||
        plan->relations[relation].updating) {
        return false;
    }
    const struct shifted_time time = time_find_base(b->planner, t.e, false);
    const char *function = tree_text(time.base, "function_name");
    if (is_column_named(time.base, "__time")) {
        return add_clock_bound(b, t.lag_us - time.offset_us);
    }
    size_t n = b->n;
    bool ok = true;
    for (struct plan_statement *s = plan->statements; s < plan->statements + plan->n_statements;
         s++) {
        ok = ok && (!s->inner || s->into != relation || follow_statement(b, s, t));
    }
    /* This delays the watermark by one unit, which is worthwhile only for rows out of order. */
    int64_t unit_us =
        !ok && comes_from_join(plan, relation) ? get_rounding_us(b->planner, time.base) : 0;
    if (unit_us > 0) {
        b->n = n;
        t.e =
            convert_operand(b->planner, json_array_get(json_object_get(time.base, "children"), 1));
        t.lag_us += unit_us - 1 - time.offset_us;
        return follow_relation(b, relation, t);
    }
    if (ok || (!tree_is(time.base, "OPERATOR_COALESCE") &&
               !str_in_list_ignoring_case(function, choices, ARRAY_LEN(choices)))) {
        return ok;
    }
    b->n = n;
    t.lag_us -= time.offset_us;
    return follow_operands(b, relation, json_object_get(time.base, "children"), t);
}

/* ---- the plan ---- */

static void find_origins(const struct plan *plan, uint8_t *origins)
{
    for (size_t i = 0; i < plan->n_relations; i++) {
        origins[i] = plan->relations[i].kind != PLAN_INNER ? FROM_SOURCES : 0;
    }
    for (bool changed = true; changed;) {
        changed = false;
        for (size_t i = 0; i < plan->n_statements; i++) {
            const struct plan_statement *s = &plan->statements[i];
            uint8_t added = s->window == PLAN_EACH ? origins[s->relation] : FROM_PARTITIONS;
            if (s->inner && (added & ~origins[s->into]) != 0) {
                origins[s->into] |= added;
                changed = true;
            }
        }
    }
}

static void derive_feed_bounds(struct planner *p, const uint8_t *origins, struct plan_statement *s,
                               size_t feed)
{
    unsigned relation = s->feeds[feed].relation;
    /* A probe's watermark waits for a clock, which must then be an arrival time. */
    struct bound_search b = {
        .planner = p, .origins = origins, .may_probe = !p->facts[relation].event_timed};
    const struct followed_time time = {.e = get_feed_time(p, &s->feeds[feed])};
    if (!follow_relation(&b, relation, time) || s->n_probes + b.n > PLAN_PROBES_MAX) {
        return;
    }
    for (struct found_bound *found = b.found; found < b.found + b.n; found++) {
        if (found->scan != NULL) {
            found->bound.probe = probe_add(s, found->relation, found->scan, 0);
            s->feeds[found->bound.probe].close_when_idle = s->feeds[feed].close_when_idle;
        }
        if (found->session != NULL) {
            found->session->clock_by_start = true;
        }
        s->feeds[feed].bounds[s->feeds[feed].n_bounds++] = found->bound;
    }
}

void time_bounds_derive(struct planner *p)
{
    struct plan *plan = p->plan;
    uint8_t *origins = planner_own(p, xcalloc(plan->n_relations + 1, 1));
    find_origins(plan, origins);
    for (struct plan_statement *s = plan->statements; s < plan->statements + plan->n_statements;
         s++) {
        for (size_t i = 0; i < plan_count_feeds(s); i++) { /* includes the probes that it adds */
            if (s->feeds[i].event_time && (origins[s->feeds[i].relation] & FROM_PARTITIONS) != 0) {
                derive_feed_bounds(p, origins, s, i);
            }
        }
    }
}

const struct plan_statement *time_bounds_find_missing(const struct plan *plan)
{
    for (size_t i = 0; i < plan->n_statements && plan->revision >= 1; i++) {
        const struct plan_statement *s = &plan->statements[i];
        for (const struct plan_feed *f = s->feeds; f != NULL && f < s->feeds + s->n_feeds; f++) {
            if (f->event_time && f->n_bounds == 0 && comes_from_join(plan, f->relation)) {
                return s;
            }
        }
    }
    return NULL;
}
