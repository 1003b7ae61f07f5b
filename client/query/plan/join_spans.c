/* join_spans.c: see join_spans.h. A comparison is brought into the form `sum >= 0`, where the sum
 * has constants, one time of each side, and opposite signs for those two. */
#include "client/query/plan/join_spans.h"

#include <stdlib.h>

#include "client/query/plan/lower_join.h"
#include "client/query/plan/time_expression.h"
#include "proto/base.h"

enum { CONSTANTS_MAX = 8 };

struct span_finder {
    struct lowering *lowering;
    const struct row_view *sides[2];
    struct join_spans *spans;
};

struct time_sum {
    json_t *times[2];
    int signs[2];
    struct {
        json_t *e;
        int sign;
    } constants[CONSTANTS_MAX];
    size_t n_constants;
};

/* Adds an expression to the sum. Returns false if the sum cannot have the required form. */
static bool add_terms(const struct span_finder *f, struct time_sum *sum, json_t *e, int sign)
{
    json_t *children = json_object_get(e, "children");
    if (tree_is_constant(e)) {
        if (sum->n_constants == CONSTANTS_MAX) {
            return false;
        }
        sum->constants[sum->n_constants].e = e;
        sum->constants[sum->n_constants++].sign = sign;
        return true;
    }
    if (tree_get_sum_sign(e) != 0) {
        return add_terms(f, sum, json_array_get(children, 0), sign) &&
               add_terms(f, sum, json_array_get(children, 1), sign * tree_get_sum_sign(e));
    }
    unsigned sides = join_sides_of(f->lowering, e, f->sides[0]);
    size_t side = sides == RIGHT_SIDE;
    if ((sides != LEFT_SIDE && sides != RIGHT_SIDE) || sum->times[side] != NULL) {
        return false;
    }
    sum->times[side] = e;
    sum->signs[side] = sign;
    return true;
}

/* Gets the greatest value of the sum's constants. Returns false if one has the wrong type. */
static bool add_up_constants(struct planner *p, const struct time_sum *sum, bool is_integer,
                             int64_t *total)
{
    *total = 0;
    for (size_t i = 0; i < sum->n_constants; i++) {
        struct time_range value = {0};
        if (is_integer ? !tree_integer(sum->constants[i].e, &value.least) ||
                             llabs(value.least / CONSTANTS_MAX) > INT32_MAX
                       : !time_evaluate_interval(p, sum->constants[i].e, &value)) {
            return false;
        }
        value.greatest = is_integer ? value.least : value.greatest;
        *total += sum->constants[i].sign > 0 ? value.greatest : -value.least;
    }
    return true;
}

/* Returns the span of two times, and adds it if it is new. Returns NULL if there are too many. */
static struct join_span *find_span(struct join_spans *all, json_t *const times[2], bool is_integer)
{
    for (struct join_span *s = all->v; s < all->v + all->n; s++) {
        if (tree_same(s->times[0], times[0]) && tree_same(s->times[1], times[1])) {
            return s;
        }
    }
    if (all->n == JOIN_SPANS_MAX) {
        return NULL;
    }
    all->v[all->n] = (struct join_span){.times = {times[0], times[1]},
                                        .lower = -OPERATOR_UNBOUNDED,
                                        .upper = OPERATOR_UNBOUNDED,
                                        .is_integer = is_integer};
    return &all->v[all->n++];
}

/* Adds the limit that follows from `greater >= less`, if there is one. */
static void add_limit(const struct span_finder *f, json_t *greater, json_t *less, bool is_equality)
{
    struct lowering *l = f->lowering;
    struct time_sum sum = {0};
    if (!add_terms(f, &sum, greater, 1) || !add_terms(f, &sum, less, -1) ||
        sum.signs[0] * sum.signs[1] != -1) {
        return;
    }
    bool is_time = true, is_integer = !is_equality;
    for (size_t i = 0; i < 2; i++) {
        const char *type = view_type_of(l, f->sides[i], lower_sql(l, sum.times[i]));
        is_time &= time_is_type(type);
        is_integer &= type != NULL && planner_is_number(type) && !planner_is_floating(type);
    }
    int64_t constant;
    if ((!is_time && !is_integer) || !add_up_constants(l->planner, &sum, is_integer, &constant)) {
        return;
    }
    struct join_span *span = find_span(f->spans, sum.times, is_integer);
    if (span != NULL && sum.signs[1] > 0) {
        span->lower = -constant > span->lower ? -constant : span->lower;
    } else if (span != NULL) {
        span->upper = constant < span->upper ? constant : span->upper;
    }
    if (span != NULL) {
        span->is_equality |= is_equality;
    }
}

struct join_spans *join_spans_find(struct lowering *l, json_t *conditions,
                                   const struct row_view *left, const struct row_view *right)
{
    static const struct {
        const char *type, *greater, *less;
    } forms[] = {
        {"COMPARE_GREATERTHAN", "left", "right"}, {"COMPARE_GREATERTHANOREQUALTO", "left", "right"},
        {"COMPARE_LESSTHAN", "right", "left"},    {"COMPARE_LESSTHANOREQUALTO", "right", "left"},
        {"COMPARE_EQUAL", "left", "right"},       {"COMPARE_EQUAL", "right", "left"},
        {"COMPARE_BETWEEN", "input", "lower"},    {"COMPARE_BETWEEN", "upper", "input"}};
    const struct span_finder f = {.lowering = l,
                                  .sides = {left, right},
                                  .spans = planner_own(l->planner, xcalloc(1, sizeof *f.spans))};
    for (size_t i = 0; i < json_array_size(conditions); i++) {
        json_t *e = json_array_get(conditions, i);
        for (size_t k = 0; k < ARRAY_LEN(forms); k++) {
            if (tree_is(e, forms[k].type)) {
                add_limit(&f, json_object_get(e, forms[k].greater),
                          json_object_get(e, forms[k].less), tree_is(e, "COMPARE_EQUAL"));
            }
        }
    }
    f.spans->slides = left->slide.size_us > 0;
    return f.spans;
}
