/* expression.c: see expression.h. A condition is evaluated while it is read: both sides of AND and OR are read anyway, so that what is malformed is found. */
#include "server/aws/dynamodb/expression.h"

#include <stdint.h>
#include <string.h>
#include <strings.h>

#include "proto/util/err.h"
#include "server/aws/dynamodb/attributes.h"

enum { DEPTH_MAX = 64, WORD_MAX = 256 };

struct reader {
    const char *p;
    const struct expression_words *words;
    const json_t *item;
    char word[WORD_MAX]; /* the next one; "": the end */
    unsigned depth;
    bool bad;
    char *why;
};

static void stop(struct reader *r, const char *what)
{
    if (!r->bad) {
        err_set(r->why, "Invalid expression: %s near \"%.60s\"", what, r->word);
    }
    r->bad = true;
}

/* ---- words ---- */

static bool in_name(char c)
{
    return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') || c == '_' ||
           c == '-';
}

static void next(struct reader *r)
{
    r->p += strspn(r->p, " \t\r\n");
    size_t n = *r->p == '#' || *r->p == ':' ? 1 : 0;
    while (in_name(r->p[n])) {
        n++;
    }
    if (n == 0 && *r->p != '\0') {
        bool two = (r->p[0] == '<' && (r->p[1] == '>' || r->p[1] == '=')) ||
                   (r->p[0] == '>' && r->p[1] == '=');
        n = two ? 2 : 1;
    }
    if (n >= WORD_MAX) {
        stop(r, "a name is too long");
        n = 0;
    }
    memcpy(r->word, r->p, n);
    r->word[n] = '\0';
    r->p += n;
}

static bool word_is(const struct reader *r, const char *word)
{
    return strcasecmp(r->word, word) == 0;
}

static bool take(struct reader *r, const char *word)
{
    bool is = word_is(r, word);
    if (is) {
        next(r);
    }
    return is;
}

static void need(struct reader *r, const char *word)
{
    if (!take(r, word)) {
        stop(r, "something else was expected");
    }
}

/* A name of an attribute; it lives as long as the request or the reader's word in `out`. */
static const char *take_name(struct reader *r, char out[WORD_MAX])
{
    memcpy(out, r->word, WORD_MAX);
    const char *name =
        out[0] == '#' ? json_string_value(json_object_get(r->words->names, out)) : out;
    if (name == NULL || !(out[0] == '#' || in_name(out[0]))) {
        stop(r, "no such name");
        name = "";
    }
    next(r);
    if (word_is(r, ".") || word_is(r, "[")) {
        stop(r, "paths into an attribute are not supported");
    }
    return name;
}

static const json_t *take_operand(struct reader *r)
{
    if (r->word[0] == ':') {
        const json_t *v = json_object_get(r->words->values, r->word);
        if (!attribute_ok(v)) {
            stop(r, "no such value");
        }
        next(r);
        return v;
    }
    char name[WORD_MAX];
    return json_object_get(r->item, take_name(r, name));
}

/* ---- conditions ---- */

static bool compares(const char *op, const json_t *a, const json_t *b)
{
    int order = 0;
    if (strcmp(op, "=") == 0) {
        return attribute_equal(a, b);
    }
    if (strcmp(op, "<>") == 0) {
        return !attribute_equal(a, b);
    }
    if (!attribute_order(a, b, &order)) {
        return false;
    }
    return op[0] == '<' ? order < (op[1] == '=') : order > -(op[1] == '=');
}

static bool either(struct reader *r);

static bool exists(struct reader *r)
{
    char name[WORD_MAX];
    need(r, "(");
    bool there = json_object_get(r->item, take_name(r, name)) != NULL;
    need(r, ")");
    return there;
}

static bool one(struct reader *r)
{
    if (r->bad || r->depth == DEPTH_MAX) {
        stop(r, "too many parentheses");
        return false;
    }
    bool holds;
    r->depth++;
    if (take(r, "NOT")) {
        holds = !one(r);
    } else if (take(r, "(")) {
        holds = either(r);
        need(r, ")");
    } else if (take(r, "attribute_exists")) {
        holds = exists(r);
    } else if (take(r, "attribute_not_exists")) {
        holds = !exists(r);
    } else {
        static const char *const operators[] = {"=", "<>", "<", "<=", ">", ">=", NULL};
        const json_t *a = take_operand(r);
        char op[WORD_MAX];
        memcpy(op, r->word, sizeof op);
        const char *const *known = operators;
        while (*known != NULL && strcmp(*known, op) != 0) {
            known++;
        }
        if (*known == NULL) {
            stop(r, "a comparison was expected");
        }
        next(r);
        holds = compares(op, a, take_operand(r));
    }
    r->depth--;
    return holds;
}

static bool both(struct reader *r)
{
    bool holds = one(r);
    while (!r->bad && take(r, "AND")) {
        bool more = one(r);
        holds = holds && more;
    }
    return holds;
}

static bool either(struct reader *r)
{
    bool holds = both(r);
    while (!r->bad && take(r, "OR")) {
        bool more = both(r);
        holds = holds || more;
    }
    return holds;
}

static void begin(struct reader *r, const char *text)
{
    if (strlen(text) > EXPRESSION_MAX) {
        stop(r, "it is longer than 4 KiB");
    }
    next(r);
}

int expression_holds(const char *text, const struct expression_words *w, const json_t *item,
                     char why[ERR_MAX])
{
    struct reader r = {.p = text, .words = w, .item = item, .why = why};
    begin(&r, text);
    bool holds = either(&r);
    if (r.word[0] != '\0') {
        stop(&r, "AND or OR was expected");
    }
    return r.bad ? -1 : holds;
}

/* ---- updates ---- */

static int add(json_t *item, const char *name, const json_t *value, char why[ERR_MAX])
{
    json_t *sum = attribute_sum(json_object_get(item, name), value);
    if (sum == NULL) {
        return err_code(-1, why, "Only whole numbers of up to 18 digits can be added: %.100s",
                        name);
    }
    json_object_set_new(item, name, sum);
    return 0;
}

static void clause(struct reader *r, json_t *item, char what)
{
    do {
        char word[WORD_MAX];
        const char *name = take_name(r, word);
        if (what == 'R') {
            json_object_del(item, name);
            continue;
        }
        if (what == 'S') {
            need(r, "=");
        }
        const json_t *value = take_operand(r);
        if (value == NULL) {
            stop(r, "the value refers to an attribute that the item does not have");
        } else if (what == 'S') {
            json_object_set(item, name, (json_t *)(uintptr_t)value);
        } else if (!r->bad && add(item, name, value, r->why) != 0) {
            r->bad = true;
        }
    } while (!r->bad && take(r, ","));
}

int expression_update(const char *text, const struct expression_words *w, json_t *item,
                      char why[ERR_MAX])
{
    json_t *old = json_copy(item); /* what is read is as it was */
    struct reader r = {.p = text, .words = w, .item = old, .why = why};
    begin(&r, text);
    while (!r.bad && r.word[0] != '\0') {
        char what = take(&r, "SET") ? 'S' : take(&r, "REMOVE") ? 'R' : take(&r, "ADD") ? 'A' : '\0';
        if (what == '\0') {
            stop(&r, "SET, REMOVE or ADD was expected");
        } else {
            clause(&r, item, what);
        }
    }
    json_decref(old);
    return r.bad ? -1 : 0;
}

/* ---- the older parameters ---- */

static int operator_holds(const char *name, const json_t *e, const json_t *have, char why[ERR_MAX])
{
    static const struct {
        const char *name, *op;
    } operators[] = {{"EQ", "="},  {"NE", "<>"}, {"LT", "<"},
                     {"LE", "<="}, {"GT", ">"},  {"GE", ">="}};
    const char *op = json_string_value(json_object_get(e, "ComparisonOperator"));
    const json_t *list = json_object_get(e, "AttributeValueList");
    const json_t *value = list != NULL ? json_array_get(list, 0) : json_object_get(e, "Value");
    if (op != NULL && (strcmp(op, "NULL") == 0 || strcmp(op, "NOT_NULL") == 0)) {
        return (have == NULL) == (op[1] == 'U');
    }
    for (size_t i = 0;
         op != NULL && attribute_ok(value) && i < sizeof operators / sizeof *operators; i++) {
        if (strcmp(op, operators[i].name) == 0) {
            return compares(operators[i].op, have, value);
        }
    }
    return err_code(-1, why,
                    "Expected of %.100s: this comparison is not supported, or has no value", name);
}

int expected_holds(const json_t *expected, const json_t *item, char why[ERR_MAX])
{
    const char *name;
    json_t *e;
    int all = 1;
    json_object_foreach((json_t *)(uintptr_t)expected, name, e)
    {
        const json_t *have = json_object_get(item, name), *value = json_object_get(e, "Value");
        int holds;
        if (json_object_get(e, "ComparisonOperator") != NULL) {
            holds = operator_holds(name, e, have, why);
        } else if (json_is_false(json_object_get(e, "Exists"))) {
            holds =
                value != NULL
                    ? err_code(
                          -1, why,
                          "Value cannot be used when Exists is set to false for Attribute: %.100s",
                          name)
                    : have == NULL;
        } else {
            holds =
                attribute_ok(value)
                    ? attribute_equal(have, value)
                    : err_code(-1, why,
                               "Value must be provided when Exists is true for Attribute: %.100s",
                               name);
        }
        if (holds < 0) {
            return -1;
        }
        all = all && holds;
    }
    return all;
}

int updates_apply(const json_t *updates, json_t *item, char why[ERR_MAX])
{
    const char *name;
    json_t *u;
    json_object_foreach((json_t *)(uintptr_t)updates, name, u)
    {
        const char *action = json_string_value(json_object_get(u, "Action"));
        json_t *value = json_object_get(u, "Value");
        action = action != NULL ? action : "PUT";
        if (strcmp(action, "DELETE") == 0 && value == NULL) {
            json_object_del(item, name);
        } else if (!attribute_ok(value)) {
            return err_code(
                -1, why, "One or more parameter values were invalid: attribute %.100s has no value",
                name);
        } else if (strcmp(action, "PUT") == 0) {
            json_object_set(item, name, value);
        } else if (strcmp(action, "ADD") != 0) {
            return err_code(-1, why, "AttributeUpdates of %.100s: this action is not supported",
                            name);
        } else if (add(item, name, value, why) != 0) {
            return -1;
        }
    }
    return 0;
}
