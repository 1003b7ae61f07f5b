/* kinesis_expressions.c: parses expressions: operators, predicates, literals and CASE. */
#include <stdlib.h>
#include <string.h>

#include "client/query/kinesis/kinesis_tree.h"
#include "proto/base.h"

static struct kda_node *new_node(struct kda *k, enum kda_kind kind, enum kda_type type)
{
    struct kda_node *n = kda_new(k, sizeof *n);
    *n = (struct kda_node){.kind = kind, .type = type, .at = kda_peek(k), .text = "NULL"};
    return n;
}

struct kda_node *kda_constant(struct kda *k, enum kda_type type, const char *text)
{
    struct kda_node *n = new_node(k, KDA_CONSTANT, type);
    n->text = text;
    return n;
}

struct kda_node *kda_quoted(struct kda *k, const char *text)
{
    char *quoted = kda_new(k, 2 * strlen(text) + 3), *o = quoted;
    *o++ = '\'';
    for (const char *p = text; *p != '\0'; p++) {
        *o++ = *p;
        if (*p == '\'') {
            *o++ = *p;
        }
    }
    *o = '\'';
    return kda_constant(k, KDA_TEXT, quoted);
}

struct kda_node *kda_template(struct kda *k, enum kda_type type, const char *text, size_t n,
                              struct kda_node *const *of)
{
    struct kda_node *f = new_node(k, KDA_TEMPLATE, type);
    f->text = text;
    f->n = n;
    f->of = kda_new(k, n * sizeof *f->of + 1);
    if (n > 0) {
        memcpy(f->of, of, n * sizeof *f->of);
        f->at = of[0]->at;
    }
    return f;
}

struct kda_node *kda_strict(struct kda *k, struct kda_node *n, const char *strict)
{
    if (k->version_2) {
        n->lenient = n->text;
        n->text = strict;
    }
    return n;
}

/* ---- arithmetic ---- */

static struct kda_node *parse_primary(struct kda *k);

static enum kda_type number_type(const struct kda_node *a, const struct kda_node *b)
{
    return a->type == KDA_INTEGER && b->type == KDA_INTEGER ? KDA_INTEGER
           : a->type == KDA_ANY || b->type == KDA_ANY       ? KDA_ANY
                                                            : KDA_NUMBER;
}

static struct kda_node *parse_factor(struct kda *k)
{
    bool minus = false, sign = false;
    while (kda_is(kda_peek(k), "-") || kda_is(kda_peek(k), "+")) {
        minus ^= kda_is(kda_consume(k), "-");
        sign = true;
    }
    struct kda_node *n = parse_primary(k);
    return sign && minus ? kda_make(k, n->type, "(-%1)", n) : n;
}

/* Makes the division n raise an error if its divisor is zero. `sql` is the bare operation. */
static struct kda_node *check_divisor(struct kda *k, struct kda_node *n, const char *sql)
{
    if (n->of[1]->kind == KDA_CONSTANT && strtod(n->of[1]->text, NULL) != 0) {
        return n;
    }
    const char *zero = "%2 = 0 AND %1 IS NOT NULL THEN error('division by zero')";
    return kda_strict(k, n, kda_format(k, "CASE WHEN %s ELSE %s END", zero, sql));
}

/* Marks integer arithmetic, which raises an error on overflow. Returns n. */
static struct kda_node *check_overflow(struct kda *k, struct kda_node *n)
{
    return n->type == KDA_INTEGER ? kda_strict(k, n, n->text) : n;
}

struct kda_node *kda_remainder(struct kda *k, enum kda_type type, const char *lenient,
                               struct kda_node *a, struct kda_node *b)
{
    return check_divisor(k, kda_make(k, type, lenient, a, b), "%1 %% %2");
}

/* Returns the node for a / b. Integer operands give an integer. Division by zero is an error, but
 * gives NULL in version 1. */
static struct kda_node *make_division(struct kda *k, struct kda_node *a, struct kda_node *b)
{
    enum kda_type type = number_type(a, b);
    if (a->type == KDA_SPAN) {
        return check_divisor(k, kda_make(k, KDA_SPAN, "(%1 / nullif(%2, 0))", a, b), "%1 / %2");
    }
    bool safe = type == KDA_INTEGER || (b->kind == KDA_CONSTANT && strtod(b->text, NULL) != 0);
    const char *text = type == KDA_INTEGER ? "(%1 // %2)"
                       : safe              ? "(%1 / %2)"
                                           : "(%1 / nullif(%2, 0))";
    return check_divisor(k, kda_make(k, type, text, a, b),
                         type == KDA_INTEGER ? "%1 // %2" : "%1 / %2");
}

static struct kda_node *parse_product(struct kda *k)
{
    struct kda_node *a = parse_factor(k);
    while (kda_is(kda_peek(k), "*") || kda_is(kda_peek(k), "/") || kda_is(kda_peek(k), "%")) {
        const struct kda_token *sign = kda_consume(k);
        struct kda_node *b = parse_factor(k);
        enum kda_type type =
            a->type == KDA_SPAN || b->type == KDA_SPAN ? KDA_SPAN : number_type(a, b);
        a = kda_is(sign, "/")   ? make_division(k, a, b)
            : kda_is(sign, "*") ? check_overflow(k, kda_make(k, type, "(%1 * %2)", a, b))
                                : kda_remainder(k, KDA_INTEGER, "(%1 %% %2)", a, b);
    }
    return a;
}

static enum kda_type sum_type(const struct kda_node *a, const struct kda_node *b, bool minus)
{
    if (a->type == KDA_TIME || b->type == KDA_TIME) {
        return minus && a->type == b->type ? KDA_SPAN : KDA_TIME;
    }
    return a->type == KDA_SPAN || b->type == KDA_SPAN ? KDA_SPAN : number_type(a, b);
}

static struct kda_node *make_sum(struct kda *k, struct kda_node *a, struct kda_node *b, bool minus)
{
    struct kda_node *n =
        kda_make(k, sum_type(a, b, minus), minus ? "(%1 - %2)" : "(%1 + %2)", a, b);
    if (k->version_2 && b->kind == KDA_INTERVAL) { /* a shifted step has the same groups */
        n->groups_like = a->kind == KDA_STEP && a->of[0]->kind == KDA_ROWTIME ? a : a->groups_like;
    }
    return check_overflow(k, n);
}

static struct kda_node *parse_sum(struct kda *k)
{
    struct kda_node *a = parse_product(k);
    for (;;) {
        if (kda_accept(k, "+")) {
            a = make_sum(k, a, parse_product(k), false);
        } else if (kda_accept(k, "-")) {
            a = make_sum(k, a, parse_product(k), true);
        } else if (kda_accept(k, "||")) {
            struct kda_node *b = parse_product(k);
            a = kda_make(k, KDA_TEXT, "(%1 || %2)", a, b);
        } else {
            return a;
        }
    }
}

/* ---- conditions ---- */

static struct kda_node *parse_in_list(struct kda *k, struct kda_node *a)
{
    struct kda_node *all = NULL;
    kda_expect(k, "(");
    if (kda_is(kda_peek(k), "SELECT")) {
        kda_fail(k, NULL,
                 "a SELECT in a condition is not supported; join with the reference table");
    }
    do {
        struct kda_node *b = kda_expression(k);
        all = all == NULL ? b : kda_make(k, KDA_ANY, "%1, %2", all, b);
    } while (kda_accept(k, ","));
    kda_expect(k, ")");
    return kda_make(k, KDA_OTHER, "(%1 IN (%2))", a, all);
}

/* Parses the pattern of `a SIMILAR TO pattern`, and returns the equivalent regular expression
 * match. */
static struct kda_node *parse_similar_to(struct kda *k, struct kda_node *a)
{
    struct kda_node *pattern = parse_sum(k);
    const char *p = kda_constant_text(k, pattern, "the pattern of SIMILAR TO");
    char *text = kda_new(k, 2 * strlen(p) + 1), *o = text;
    bool inside = false;
    for (; *p != '\0'; p++) {
        inside = *p == '[' || (inside && *p != ']');
        if (*p == '%' && !inside) {
            *o++ = '.';
            *o++ = '*';
        } else if (*p == '_' && !inside) {
            *o++ = '.';
        } else {
            if (strchr(".\\^$", *p) != NULL && !inside) {
                *o++ = '\\';
            }
            *o++ = *p;
        }
    }
    if (kda_is(kda_peek(k), "ESCAPE")) {
        kda_fail(k, NULL, "SIMILAR TO with ESCAPE is not supported; enclose the character in [ ]");
    }
    return kda_make(k, KDA_OTHER, "regexp_full_match(%1, %2, 's')", a, kda_quoted(k, text));
}

static struct kda_node *parse_is(struct kda *k, struct kda_node *a)
{
    bool negated = kda_accept(k, "NOT");
    static const char *const words[][3] = {
        {"NULL", "(%1 IS NULL)", "(%1 IS NOT NULL)"},
        {"TRUE", "(%1 IS TRUE)", "(%1 IS NOT TRUE)"},
        {"FALSE", "(%1 IS FALSE)", "(%1 IS NOT FALSE)"},
        {"UNKNOWN", "(%1 IS NULL)", "(%1 IS NOT NULL)"},
    };
    for (size_t i = 0; i < ARRAY_LEN(words); i++) {
        if (kda_accept(k, words[i][0])) {
            return kda_make(k, KDA_OTHER, words[i][1 + negated], a);
        }
    }
    kda_expect(k, "DISTINCT");
    kda_expect(k, "FROM");
    return kda_make(k, KDA_OTHER,
                    negated ? "(%1 IS NOT DISTINCT FROM %2)" : "(%1 IS DISTINCT FROM %2)", a,
                    parse_sum(k));
}

static struct kda_node *parse_between(struct kda *k, struct kda_node *a)
{
    bool either = kda_accept(k, "SYMMETRIC");
    kda_accept(k, "ASYMMETRIC");
    struct kda_node *low = parse_sum(k);
    kda_expect(k, "AND");
    struct kda_node *high = parse_sum(k);
    return kda_make(k, KDA_OTHER,
                    either ? "(%1 BETWEEN least(%2, %3) AND greatest(%2, %3))"
                           : "(%1 BETWEEN %2 AND %3)",
                    a, low, high);
}

static struct kda_node *parse_like(struct kda *k, struct kda_node *a)
{
    struct kda_node *b = parse_sum(k);
    return kda_accept(k, "ESCAPE")
               ? kda_make(k, KDA_OTHER, "(%1 LIKE %2 ESCAPE %3)", a, b, parse_sum(k))
               : kda_make(k, KDA_OTHER, "(%1 LIKE %2)", a, b);
}

static struct kda_node *parse_comparison(struct kda *k)
{
    static const char *const operators[][2] = {
        {"=", "(%1 = %2)"},   {"<>", "(%1 <> %2)"}, {"!=", "(%1 <> %2)"}, {"<=", "(%1 <= %2)"},
        {">=", "(%1 >= %2)"}, {"<", "(%1 < %2)"},   {">", "(%1 > %2)"},
    };
    struct kda_node *a = parse_sum(k);
    for (;;) {
        size_t i = 0;
        while (i < ARRAY_LEN(operators) && !kda_accept(k, operators[i][0])) {
            i++;
        }
        if (i < ARRAY_LEN(operators)) {
            a = kda_make(k, KDA_OTHER, operators[i][1], a, parse_sum(k));
            continue;
        }
        if (kda_accept(k, "IS")) {
            a = parse_is(k, a);
            continue;
        }
        bool negated = kda_accept(k, "NOT");
        struct kda_node *b = kda_accept(k, "IN")        ? parse_in_list(k, a)
                             : kda_accept(k, "BETWEEN") ? parse_between(k, a)
                             : kda_accept(k, "LIKE")    ? parse_like(k, a)
                                                        : NULL;
        if (b == NULL && kda_accept(k, "SIMILAR")) {
            kda_expect(k, "TO");
            b = parse_similar_to(k, a);
        }
        if (b == NULL) {
            if (negated) {
                kda_fail(k, NULL, "expected IN, BETWEEN, LIKE or SIMILAR TO after NOT");
            }
            return a;
        }
        a = negated ? kda_make(k, KDA_OTHER, "(NOT %1)", b) : b;
    }
}

static struct kda_node *parse_conjunction(struct kda *k)
{
    struct kda_node *all = NULL;
    do {
        unsigned nots = 0;
        while (kda_accept(k, "NOT")) {
            nots++;
        }
        struct kda_node *a = parse_comparison(k);
        a = nots % 2 != 0 ? kda_make(k, KDA_OTHER, "(NOT %1)", a) : a;
        all = all == NULL ? a : kda_make(k, KDA_OTHER, "(%1 AND %2)", all, a);
    } while (kda_accept(k, "AND"));
    return all;
}

struct kda_node *kda_expression(struct kda *k)
{
    struct kda_node *all = NULL;
    if (++k->depth > KDA_DEPTH_MAX) {
        kda_fail(
            k, NULL,
            "parentheses are nested more than %d deep; move the inner part to a separate stream",
            KDA_DEPTH_MAX);
    }
    do {
        struct kda_node *a = parse_conjunction(k);
        all = all == NULL ? a : kda_make(k, KDA_OTHER, "(%1 OR %2)", all, a);
    } while (kda_accept(k, "OR"));
    k->depth--;
    return all;
}

/* ---- operands ---- */

static struct kda_node *parse_case(struct kda *k)
{
    struct kda_node *all = NULL, *of = kda_is(kda_peek(k), "WHEN") ? NULL : kda_expression(k);
    enum kda_type type = KDA_ANY;
    while (kda_accept(k, "WHEN")) {
        struct kda_node *when = kda_expression(k);
        kda_expect(k, "THEN");
        struct kda_node *then = kda_expression(k);
        type = all == NULL || type == then->type ? then->type : KDA_ANY;
        struct kda_node *one = kda_make(k, KDA_ANY, "WHEN %1 THEN %2", when, then);
        all = all == NULL ? one : kda_make(k, KDA_ANY, "%1 %2", all, one);
    }
    if (all == NULL) {
        kda_fail(k, NULL, "expected WHEN after CASE");
        return kda_constant(k, KDA_ANY, "NULL");
    }
    struct kda_node *otherwise =
        kda_accept(k, "ELSE") ? kda_expression(k) : kda_constant(k, type, "NULL");
    kda_expect(k, "END");
    return of == NULL ? kda_make(k, type, "CASE %1 ELSE %2 END", all, otherwise)
                      : kda_make(k, type, "CASE %3 %1 ELSE %2 END", all, otherwise, of);
}

static struct kda_node *parse_parenthesized(struct kda *k)
{
    if (kda_is(kda_peek(k), "SELECT")) {
        kda_fail(k, NULL, "a SELECT in an expression is not supported; join with it in FROM");
    }
    struct kda_node *n = kda_expression(k);
    if (kda_is(kda_peek(k), ",")) {
        kda_fail(k, NULL, "row values are not supported; compare the values one by one");
    }
    kda_expect(k, ")");
    if (!kda_is_unit(kda_peek(k))) {
        return n;
    }
    int64_t us, months; /* (a - b) HOUR: the difference of two timestamps, in hours */
    kda_unit(k, &us, &months);
    if (us == 0 || kda_is(kda_peek(k), "TO")) {
        kda_fail(k, NULL, "the unit of a time difference must be DAY, HOUR, MINUTE or SECOND");
    }
    n = kda_make(k, KDA_SPAN, "%1", n);
    n->us = us;
    return n;
}

/* Parses a DATE, TIME or TIMESTAMP literal, such as DATE '2026-01-31'. */
static struct kda_node *parse_time_literal(struct kda *k)
{
    const struct kda_token *what = kda_consume(k);
    struct kda_node *text = kda_quoted(k, kda_consume(k)->text);
    return kda_make(k, kda_is(what, "TIMESTAMP") ? KDA_TIME : KDA_OTHER,
                    kda_is(what, "TIMESTAMP") ? "TIMESTAMP %1"
                    : kda_is(what, "DATE")    ? "DATE %1"
                                              : "TIME %1",
                    text);
}

static struct kda_node *parse_word(struct kda *k)
{
    const struct kda_token *t = kda_peek(k), *after = t + (t->kind != KDA_END);
    bool text = after->kind == KDA_STRING;
    if (text && (kda_is(t, "DATE") || kda_is(t, "TIME") || kda_is(t, "TIMESTAMP"))) {
        return parse_time_literal(k);
    }
    if (text && kda_is(t, "X")) {
        kda_fail(k, t, "binary literals are not supported");
    }
    if (kda_accept(k, "CASE")) {
        return parse_case(k);
    }
    if (kda_accept(k, "INTERVAL")) {
        return kda_interval(k);
    }
    if (kda_is(t, "TRUE") || kda_is(t, "FALSE") || kda_is(t, "NULL") || kda_is(t, "UNKNOWN")) {
        kda_consume(k);
        return kda_constant(k, kda_is(t, "NULL") ? KDA_ANY : KDA_OTHER,
                            kda_is(t, "UNKNOWN") ? "NULL::BOOLEAN" : t->text);
    }
    if (t->kind == KDA_WORD && kda_is(after, "(")) {
        kda_consume(k);
        kda_consume(k);
        return kda_call(k, t);
    }
    return kda_lookup(k);
}

static struct kda_node *parse_literal(struct kda *k)
{
    const struct kda_token *t = kda_consume(k);
    enum kda_type number = strpbrk(t->text, ".eE") != NULL ? KDA_NUMBER : KDA_INTEGER;
    struct kda_node *n =
        t->kind == KDA_STRING ? kda_quoted(k, t->text) : kda_constant(k, number, t->text);
    n->at = t;
    return n;
}

static struct kda_node *parse_primary(struct kda *k)
{
    const struct kda_token *t = kda_peek(k);
    if (kda_accept(k, "(")) {
        return parse_parenthesized(k);
    }
    if (t->kind == KDA_STRING || t->kind == KDA_DIGITS) {
        return parse_literal(k);
    }
    if (t->kind == KDA_WORD || t->kind == KDA_QUOTED) {
        return parse_word(k);
    }
    kda_fail(k, t, "a value is expected here, not %s",
             t->kind == KDA_END ? "the end of the text" : t->text);
    return kda_constant(k, KDA_ANY, "NULL");
}
