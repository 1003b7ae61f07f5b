/* expression.c: see expression.h. Conditions are evaluated while they are parsed. AND and OR do not
 * short-circuit, so that syntax errors are always found. */
#include "server/aws/dynamodb/expression.h"

#include <stdint.h>
#include <string.h>
#include <strings.h>

#include "proto/util/err.h"
#include "server/aws/dynamodb/attributes.h"

enum { DEPTH_MAX = 64, TOKEN_MAX = 256 };

struct expression_parser {
    const char *p;
    const struct expression_placeholders *placeholders;
    const json_t *item;
    char token[TOKEN_MAX]; /* the current token; "" at the end of the expression */
    unsigned depth;
    bool bad;
    char *err;
};

static void syntax_error(struct expression_parser *r, const char *what)
{
    if (!r->bad) {
        err_set(r->err, "Invalid expression: %s near \"%.60s\"", what, r->token);
    }
    r->bad = true;
}

/* ---- tokens ---- */

static bool is_name_char(char c)
{
    return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') || c == '_' ||
           c == '-';
}

static void next_token(struct expression_parser *r)
{
    r->p += strspn(r->p, " \t\r\n");
    size_t n = *r->p == '#' || *r->p == ':' ? 1 : 0;
    while (is_name_char(r->p[n])) {
        n++;
    }
    if (n == 0 && *r->p != '\0') {
        bool two = (r->p[0] == '<' && (r->p[1] == '>' || r->p[1] == '=')) ||
                   (r->p[0] == '>' && r->p[1] == '=');
        n = two ? 2 : 1;
    }
    if (n >= TOKEN_MAX) {
        syntax_error(r, "a name is too long");
        n = 0;
    }
    memcpy(r->token, r->p, n);
    r->token[n] = '\0';
    r->p += n;
}

static bool token_is(const struct expression_parser *r, const char *word)
{
    return strcasecmp(r->token, word) == 0;
}

static bool accept_token(struct expression_parser *r, const char *word)
{
    bool is = token_is(r, word);
    if (is) {
        next_token(r);
    }
    return is;
}

static void expect_token(struct expression_parser *r, const char *word)
{
    if (!accept_token(r, word)) {
        syntax_error(r, "unexpected token");
    }
}

/* Parses an attribute name and resolves a #placeholder. The result points into `out` or into the
 * request. */
static const char *parse_name(struct expression_parser *r, char out[TOKEN_MAX])
{
    memcpy(out, r->token, TOKEN_MAX);
    const char *name =
        out[0] == '#' ? json_string_value(json_object_get(r->placeholders->names, out)) : out;
    if (name == NULL || !(out[0] == '#' || is_name_char(out[0]))) {
        syntax_error(r, "invalid or undefined attribute name");
        name = "";
    }
    next_token(r);
    if (token_is(r, ".") || token_is(r, "[")) {
        syntax_error(r, "nested attribute paths are not supported");
    }
    return name;
}

static const json_t *parse_operand(struct expression_parser *r)
{
    if (r->token[0] == ':') {
        const json_t *v = json_object_get(r->placeholders->values, r->token);
        if (!attribute_ok(v)) {
            syntax_error(r, "invalid or undefined attribute value");
        }
        next_token(r);
        return v;
    }
    char name[TOKEN_MAX];
    return json_object_get(r->item, parse_name(r, name));
}

/* ---- conditions ---- */

static bool comparison_holds(const char *op, const json_t *a, const json_t *b)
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

static bool parse_or(struct expression_parser *r);

static bool parse_exists(struct expression_parser *r)
{
    char name[TOKEN_MAX];
    expect_token(r, "(");
    bool there = json_object_get(r->item, parse_name(r, name)) != NULL;
    expect_token(r, ")");
    return there;
}

static bool parse_primary(struct expression_parser *r)
{
    if (r->bad || r->depth == DEPTH_MAX) {
        syntax_error(r, "too many parentheses");
        return false;
    }
    bool holds;
    r->depth++;
    if (accept_token(r, "NOT")) {
        holds = !parse_primary(r);
    } else if (accept_token(r, "(")) {
        holds = parse_or(r);
        expect_token(r, ")");
    } else if (accept_token(r, "attribute_exists")) {
        holds = parse_exists(r);
    } else if (accept_token(r, "attribute_not_exists")) {
        holds = !parse_exists(r);
    } else {
        static const char *const operators[] = {"=", "<>", "<", "<=", ">", ">=", NULL};
        const json_t *a = parse_operand(r);
        char op[TOKEN_MAX];
        memcpy(op, r->token, sizeof op);
        const char *const *known = operators;
        while (*known != NULL && strcmp(*known, op) != 0) {
            known++;
        }
        if (*known == NULL) {
            syntax_error(r, "a comparison was expected");
        }
        next_token(r);
        holds = comparison_holds(op, a, parse_operand(r));
    }
    r->depth--;
    return holds;
}

static bool parse_and(struct expression_parser *r)
{
    bool holds = parse_primary(r);
    while (!r->bad && accept_token(r, "AND")) {
        bool more = parse_primary(r);
        holds = holds && more;
    }
    return holds;
}

static bool parse_or(struct expression_parser *r)
{
    bool holds = parse_and(r);
    while (!r->bad && accept_token(r, "OR")) {
        bool more = parse_and(r);
        holds = holds || more;
    }
    return holds;
}

static void start_parse(struct expression_parser *r, const char *text)
{
    if (strlen(text) > EXPRESSION_MAX) {
        syntax_error(r, "the expression is longer than 4 KiB");
    }
    next_token(r);
}

int expression_holds(const char *text, const struct expression_placeholders *w, const json_t *item,
                     char err[ERR_MAX])
{
    struct expression_parser r = {.p = text, .placeholders = w, .item = item, .err = err};
    start_parse(&r, text);
    bool holds = parse_or(&r);
    if (r.token[0] != '\0') {
        syntax_error(&r, "AND or OR was expected");
    }
    return r.bad ? -1 : holds;
}

/* ---- updates ---- */

static int add_to_attribute(json_t *item, const char *name, const json_t *value, char err[ERR_MAX])
{
    json_t *sum = attribute_sum(json_object_get(item, name), value);
    if (sum == NULL) {
        return err_code(-1, err, "Only whole numbers of up to 18 digits can be added: %.100s",
                        name);
    }
    json_object_set_new(item, name, sum);
    return 0;
}

static void parse_clause(struct expression_parser *r, json_t *item, char what)
{
    do {
        char word[TOKEN_MAX];
        const char *name = parse_name(r, word);
        if (what == 'R') {
            json_object_del(item, name);
            continue;
        }
        if (what == 'S') {
            expect_token(r, "=");
        }
        const json_t *value = parse_operand(r);
        if (value == NULL) {
            syntax_error(r, "the value refers to an attribute that the item does not have");
        } else if (what == 'S') {
            json_object_set(item, name, (json_t *)(uintptr_t)value);
        } else if (!r->bad && add_to_attribute(item, name, value, r->err) != 0) {
            r->bad = true;
        }
    } while (!r->bad && accept_token(r, ","));
}

int expression_update(const char *text, const struct expression_placeholders *w, json_t *item,
                      char err[ERR_MAX])
{
    json_t *old = json_copy(item); /* operands refer to the item as it was before the update */
    struct expression_parser r = {.p = text, .placeholders = w, .item = old, .err = err};
    start_parse(&r, text);
    while (!r.bad && r.token[0] != '\0') {
        char what = accept_token(&r, "SET")      ? 'S'
                    : accept_token(&r, "REMOVE") ? 'R'
                    : accept_token(&r, "ADD")    ? 'A'
                                                 : '\0';
        if (what == '\0') {
            syntax_error(&r, "SET, REMOVE or ADD was expected");
        } else {
            parse_clause(&r, item, what);
        }
    }
    json_decref(old);
    return r.bad ? -1 : 0;
}

/* ---- legacy parameters ---- */

static int operator_holds(const char *name, const json_t *e, const json_t *have, char err[ERR_MAX])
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
            return comparison_holds(operators[i].op, have, value);
        }
    }
    return err_code(
        -1, err, "Expected condition for %.100s: the comparison is not supported or has no value",
        name);
}

int expected_holds(const json_t *expected, const json_t *item, char err[ERR_MAX])
{
    const char *name;
    json_t *e;
    int all = 1;
    json_object_foreach((json_t *)(uintptr_t)expected, name, e)
    {
        const json_t *have = json_object_get(item, name), *value = json_object_get(e, "Value");
        int holds;
        if (json_object_get(e, "ComparisonOperator") != NULL) {
            holds = operator_holds(name, e, have, err);
        } else if (json_is_false(json_object_get(e, "Exists"))) {
            holds =
                value != NULL
                    ? err_code(
                          -1, err,
                          "Value cannot be used when Exists is set to false for Attribute: %.100s",
                          name)
                    : have == NULL;
        } else {
            holds =
                attribute_ok(value)
                    ? attribute_equal(have, value)
                    : err_code(-1, err,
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

int updates_apply(const json_t *updates, json_t *item, char err[ERR_MAX])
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
                -1, err, "One or more parameter values were invalid: attribute %.100s has no value",
                name);
        } else if (strcmp(action, "PUT") == 0) {
            json_object_set(item, name, value);
        } else if (strcmp(action, "ADD") != 0) {
            return err_code(-1, err, "AttributeUpdates for %.100s: this action is not supported",
                            name);
        } else if (add_to_attribute(item, name, value, err) != 0) {
            return -1;
        }
    }
    return 0;
}
