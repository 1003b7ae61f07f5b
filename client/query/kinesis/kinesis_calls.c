/* kinesis_calls.c: parses function calls, including keyword-separated arguments, DISTINCT and
 * OVER. */
#include <stdlib.h>
#include <string.h>

#include "client/query/kinesis/kinesis_functions.h"
#include "proto/base.h"
#include "proto/util/calendar.h"

static bool cast_always_succeeds(const struct kda_node *of, const struct kda_declared *to)
{
    bool is_number = of->type == KDA_INTEGER || of->type == KDA_NUMBER;
    if (of->kind == KDA_CONSTANT && to->type == KDA_INTEGER && is_number) {
        return strlen(of->text) <= 2;
    }
    return (of->kind == KDA_CONSTANT && strcmp(of->text, "NULL") == 0) ||
           (is_number && strcmp(to->sql, "DOUBLE") == 0);
}

struct kda_node *kda_cast(struct kda *k, struct kda_node *of, const struct kda_declared *to)
{
    if (of->type == KDA_SPAN && of->us > 0 && to->type != KDA_TEXT) {
        /* an interval such as (a - b) HOUR, cast to a number */
        of = kda_make(k, KDA_INTEGER, kda_format(k, "(epoch_us(%%1) // %lld)", (long long)of->us),
                      of);
    }
    if (to->type == KDA_TEXT) {
        of = of->type == KDA_TEXT ? of : kda_make(k, KDA_TEXT, "CAST(%1 AS VARCHAR)", of);
        return to->length == 0
                   ? of
                   : kda_make(k, KDA_TEXT, kda_format(k, "left(%%1, %u)", to->length), of);
    }
    bool same = of->declared != NULL && strcasecmp(of->declared, to->sql) == 0;
    if (same || (to->type == KDA_TIME && of->type == KDA_TIME)) {
        return of;
    }
    struct kda_node *n = kda_make(k, to->type, kda_format(k, "TRY_CAST(%%1 AS %s)", to->sql), of);
    return cast_always_succeeds(of, to)
               ? n
               : kda_strict(k, n, kda_format(k, "CAST(%%1 AS %s)", to->sql));
}

static struct kda_node *parse_cast(struct kda *k)
{
    struct kda_node *n = kda_expression(k);
    kda_expect(k, "AS");
    struct kda_declared to = kda_declaration(k);
    return kda_cast(k, n, &to);
}

static struct kda_node *parse_extract(struct kda *k)
{
    const struct kda_token *unit = kda_consume(k);
    if (!kda_is_unit(unit)) {
        kda_fail(k, unit, "YEAR, MONTH, DAY, HOUR, MINUTE or SECOND is expected here");
    }
    kda_expect(k, "FROM");
    return kda_make(k, KDA_INTEGER, kda_format(k, "extract(%s FROM %%1)", unit->text),
                    kda_expression(k));
}

/* Parses the arguments of POSITION(a IN b). The first is not parsed as a general expression, which
 * would take IN as an operator. */
static struct kda_node *parse_position(struct kda *k)
{
    const struct kda_token *t = kda_peek(k);
    struct kda_node *what = NULL;
    if (t->kind == KDA_STRING) {
        what = kda_quoted(k, kda_consume(k)->text);
    } else if (kda_accept(k, "(")) {
        what = kda_expression(k);
        kda_expect(k, ")");
    } else {
        what = kda_lookup(k);
    }
    kda_expect(k, "IN");
    return kda_make(k, KDA_INTEGER, "strpos(%2, %1)", what, kda_expression(k));
}

static struct kda_node *parse_substring(struct kda *k)
{
    struct kda_node *of = kda_expression(k), *length = NULL;
    if (!kda_accept(k, ",")) {
        kda_expect(k, "FROM");
    }
    struct kda_node *from = kda_expression(k);
    if (kda_accept(k, ",") || kda_accept(k, "FOR")) {
        length = kda_expression(k);
    }
    bool plain = from->kind == KDA_CONSTANT && strtol(from->text, NULL, 10) > 0;
    if (length == NULL) {
        return kda_make(k, KDA_TEXT, plain ? "substring(%1, %2)" : "substring(%1, greatest(%2, 1))",
                        of, from);
    }
    return kda_make(k, KDA_TEXT,
                    plain
                        ? "substring(%1, %2, greatest(%3, 0))"
                        : "substring(%1, greatest(%2, 1), greatest(%2 + %3 - greatest(%2, 1), 0))",
                    of, from, length);
}

static struct kda_node *parse_trim(struct kda *k)
{
    const char *text = kda_accept(k, "LEADING")    ? "ltrim(%1, %2)"
                       : kda_accept(k, "TRAILING") ? "rtrim(%1, %2)"
                                                   : "trim(%1, %2)";
    kda_accept(k, "BOTH");
    struct kda_node *what = kda_is(kda_peek(k), "FROM") ? kda_quoted(k, " ") : kda_expression(k);
    return kda_accept(k, "FROM") ? kda_make(k, KDA_TEXT, text, kda_expression(k), what)
                                 : kda_make(k, KDA_TEXT, text, what, kda_quoted(k, " "));
}

static struct kda_node *parse_overlay(struct kda *k)
{
    struct kda_node *of = kda_expression(k);
    kda_expect(k, "PLACING");
    struct kda_node *with = kda_expression(k);
    kda_expect(k, "FROM");
    struct kda_node *from = kda_expression(k);
    struct kda_node *length =
        kda_accept(k, "FOR") ? kda_expression(k) : kda_make(k, KDA_INTEGER, "length(%1)", with);
    return kda_make(k, KDA_TEXT, "(left(%1, %3 - 1) || %2 || substring(%1, %3 + %4))", of, with,
                    from, length);
}

static struct kda_node *make_time_step(struct kda *k, struct kda_node *of, int64_t us,
                                       int64_t months)
{
    struct kda_node *n = kda_make(k, KDA_TIME, "", of);
    n->kind = KDA_STEP;
    n->us = us;
    n->months = months;
    return n;
}

static struct kda_node *parse_step(struct kda *k)
{
    struct kda_node *of = kda_expression(k);
    kda_expect(k, "BY");
    const struct kda_token *at = kda_peek(k);
    struct kda_node *by = kda_expression(k);
    if (by->kind == KDA_INTERVAL && by->us + by->months > 0) {
        return make_time_step(k, of, by->us, by->months);
    }
    if (by->kind != KDA_CONSTANT || strtod(by->text, NULL) <= 0) {
        kda_fail(k, at, "STEP ... BY needs a positive number or interval");
    }
    return kda_make(k, KDA_INTEGER, "(%1 // %2 * %2)", of, by);
}

static bool is_template(const struct kda_node *n, const char *text)
{
    return n->kind == KDA_TEMPLATE && strcmp(n->text, text) == 0;
}

/* Returns true if n is a TIMESTAMP literal, and sets *us to its value. */
static bool get_timestamp_literal(const struct kda_node *n, int64_t *us)
{
    const char *text = is_template(n, "TIMESTAMP %1") ? n->of[0]->text : "''";
    int64_t seconds = 0;
    uint32_t fraction = 0;
    bool ok = calendar_parse_iso(text + 1, strlen(text) - 2, ISO_SPACE | ISO_LOOSE_ZONE, &seconds,
                                 &fraction);
    *us = seconds * 1000000 + fraction;
    return ok;
}

/* Returns the node for FLOOR((time - TIMESTAMP '...') SECOND / n TO unit), a tumbling window of n
 * units in AWS's older samples. `of` is the part before TO. The division is optional. */
static struct kda_node *floor_elapsed_time(struct kda *k, struct kda_node *of, int64_t unit_us)
{
    const struct kda_token *at = of->at;
    int64_t n = 1, origin_us = 0;
    if (is_template(of, "(%1 / nullif(%2, 0))") && of->of[1]->kind == KDA_CONSTANT &&
        of->of[1]->type == KDA_INTEGER) {
        n = strtoll(of->of[1]->text, NULL, 10);
        of = of->of[0];
    }
    of = is_template(of, "%1") ? of->of[0] : of;
    if (!is_template(of, "(%1 - %2)") || !get_timestamp_literal(of->of[1], &origin_us) || n < 1 ||
        n > 1000000 || unit_us == 0 || origin_us % (n * unit_us) != 0) {
        kda_fail(k, at,
                 "FLOOR of an interval needs the form FLOOR((time - TIMESTAMP '1970-01-01 "
                 "00:00:00') SECOND / 10 TO SECOND)");
        return of;
    }
    struct kda_node *step = make_time_step(k, of->of[0], n * unit_us, 0);
    const char *text = kda_format(k, "to_microseconds((epoch_us(%%1) - (%lld)) // %lld)",
                                  (long long)origin_us, (long long)n);
    struct kda_node *result = kda_make(k, KDA_SPAN, text, step);
    result->us = unit_us;
    result->groups_like = step;
    return result;
}

static struct kda_node *floor_or_ceiling(struct kda *k, bool up)
{
    struct kda_node *of = kda_expression(k);
    if (!kda_accept(k, "TO")) {
        return kda_make(k, of->type, up ? "ceil(%1)" : "floor(%1)", of);
    }
    int64_t us, months;
    kda_unit(k, &us, &months);
    if (!up) {
        return k->version_2 && of->type == KDA_SPAN ? floor_elapsed_time(k, of, us)
                                                    : make_time_step(k, of, us, months);
    }
    struct kda_node *unit = kda_constant(k, KDA_SPAN, "");
    unit->kind = KDA_INTERVAL;
    unit->us = us;
    unit->months = months;
    struct kda_node *before = kda_make(k, KDA_TIME, "(%1 - to_microseconds(1))", of);
    struct kda_node *n =
        kda_make(k, KDA_TIME, "(%1 + %2)", make_time_step(k, before, us, months), unit);
    if (k->version_2 && of->kind == KDA_ROWTIME) { /* AWS groups by CEIL as it does by FLOOR */
        n->groups_like = make_time_step(k, of, us, months);
    }
    return n;
}
static struct kda_node *parse_floor(struct kda *k)
{
    return floor_or_ceiling(k, false);
}
static struct kda_node *up(struct kda *k)
{
    return floor_or_ceiling(k, true);
}

static struct kda_node *monotonic(struct kda *k)
{
    struct kda_node *n = kda_new(k, sizeof *n);
    *n = *kda_expression(k);
    n->monotonic = true;
    if (n->groups_like != NULL) {
        n->groups_like->monotonic = true;
    }
    /* The arrival time is ROWTIME, so its windows can close by the clock. */
    struct kda_node *time = n->kind == KDA_STEP ? n->of[0] : n;
    if (k->version_2 && is_template(time, "make_timestamp(epoch_us(%1))") &&
        time->of[0]->kind == KDA_COLUMN &&
        strcmp(time->of[0]->text, "approximate_arrival_time") == 0) {
        time->follows_rowtime = true;
    }
    return n;
}

static const struct {
    const char *name;
    struct kda_node *(*read)(struct kda *k);
} special_forms[] = {
    {"CAST", parse_cast},
    {"EXTRACT", parse_extract},
    {"POSITION", parse_position},
    {"SUBSTRING", parse_substring},
    {"TRIM", parse_trim},
    {"OVERLAY", parse_overlay},
    {"STEP", parse_step},
    {"FLOOR", parse_floor},
    {"CEIL", up},
    {"CEILING", up},
    {"MONOTONIC", monotonic},
};

/* ---- user-defined functions ---- */

/* Inlines a call of a user-defined function by parsing its body again, with the arguments bound to
 * its parameters. Returns the resulting expression. */
static struct kda_node *inline_user_function(struct kda *k, struct kda_function *f,
                                             const struct kda_token *name, size_t n,
                                             struct kda_node **of)
{
    if (n != f->n) {
        kda_fail(k, name, "%s takes %zu arguments, not %zu", f->name, f->n, n);
        return kda_constant(k, KDA_ANY, "NULL");
    }
    struct kda_function call = *f, *before = k->call;
    size_t at = k->at;
    for (size_t i = 0; i < n; i++) {
        call.of[i] = kda_cast(k, of[i], &f->types[i]);
    }
    k->call = &call;
    k->at = k->failed ? k->at : f->body;
    struct kda_node *result = kda_expression(k);
    k->call = before;
    k->at = k->failed ? k->at : at;
    return kda_cast(k, result, &f->returns);
}

/* ---- general calls ---- */

static size_t parse_arguments(struct kda *k, const struct kda_token *name, struct kda_node **of,
                              bool *distinct)
{
    size_t n = 0;
    *distinct = kda_accept(k, "DISTINCT");
    kda_accept(k, "ALL");
    if (kda_is(name, "COUNT") && kda_accept(k, "*")) {
        of[n++] = kda_constant(k, KDA_ANY, "*");
    }
    while (!kda_is(kda_peek(k), ")") && kda_more(k)) {
        if (n == KDA_ARGUMENTS_MAX) {
            kda_fail(k, NULL, "a function can have at most %d arguments", KDA_ARGUMENTS_MAX);
            break;
        }
        of[n++] = kda_expression(k);
        if (!kda_accept(k, ",")) {
            break;
        }
    }
    kda_expect(k, ")");
    return n;
}

struct kda_node *kda_call(struct kda *k, const struct kda_token *name)
{
    for (size_t i = 0; i < ARRAY_LEN(special_forms); i++) {
        if (kda_is(name, special_forms[i].name)) {
            struct kda_node *n = special_forms[i].read(k);
            kda_expect(k, ")");
            return n;
        }
    }
    struct kda_node *of[KDA_ARGUMENTS_MAX], *n = NULL;
    bool distinct;
    size_t count = parse_arguments(k, name, of, &distinct);
    for (struct kda_function *f = k->functions; f != NULL && !k->failed; f = f->next) {
        if (strcmp(f->name, name->text) == 0) {
            return inline_user_function(k, f, name, count, of);
        }
    }
    if (!k->failed) {
        n = kda_aggregate(k, name, count, of, distinct);
        n = n != NULL ? n : kda_parsed_log(k, name, count, of);
        n = n != NULL ? n : kda_scalar(k, name, count, of);
    }
    if (n == NULL) {
        kda_fail(k, name,
                 "the function %s is not supported; sql-kinesis.md in the manual lists the "
                 "supported functions",
                 name->text);
        n = kda_constant(k, KDA_ANY, "NULL");
    }
    return n;
}
