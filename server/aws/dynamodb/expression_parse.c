/* expression_parse.c: a recursive descent parser for the grammar in expression.h. */
#include <ctype.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "proto/base.h"
#include "server/aws/dynamodb/expression_impl.h"

enum { NESTING_MAX = 150, INDEX_DIGITS_MAX = 9 };

#define WHITESPACE " \t\r\n"

struct expression_token {
    const char *text;
    enum expression_kind kind;
};

static const struct expression_token comparators[] = {
    {"<>", EXPRESSION_NE}, {"<=", EXPRESSION_LE},
    {">=", EXPRESSION_GE}, {"<", EXPRESSION_LT},
    {">", EXPRESSION_GT},  {"=", EXPRESSION_EQ},
    {"IN", EXPRESSION_IN}, {"BETWEEN", EXPRESSION_BETWEEN},
    {.text = NULL},
};
static const struct expression_token arithmetic[] = {
    {"+", EXPRESSION_PLUS}, {"-", EXPRESSION_MINUS}, {.text = NULL}};
static const struct expression_token clauses[] = {
    {"SET", EXPRESSION_SET}, {"REMOVE", EXPRESSION_REMOVE},
    {"ADD", EXPRESSION_ADD}, {"DELETE", EXPRESSION_DELETE},
    {.text = NULL},
};
static const struct expression_token condition_functions[] = {
    {"attribute_exists", EXPRESSION_EXISTS},
    {"attribute_not_exists", EXPRESSION_NOT_EXISTS},
    {"attribute_type", EXPRESSION_HAS_TYPE},
    {"begins_with", EXPRESSION_BEGINS_WITH},
    {"contains", EXPRESSION_CONTAINS},
    {"size", EXPRESSION_SIZE},
    {.text = NULL},
};
static const struct expression_token update_functions[] = {
    {"if_not_exists", EXPRESSION_IF_NOT_EXISTS},
    {"list_append", EXPRESSION_LIST_APPEND},
    {.text = NULL},
};

/* ---- tokens ---- */

/* Skips whitespace. Returns the length of the name or placeholder that follows, or 0. */
static size_t peek_word(struct expression_compiler *c)
{
    c->at += strspn(c->at, WHITESPACE);
    size_t n = c->at[0] == '#' || c->at[0] == ':';
    while (isalnum((unsigned char)c->at[n]) || c->at[n] == '_') {
        n++;
    }
    return n;
}

static void fail_syntax(struct expression_compiler *c)
{
    peek_word(c);
    expression_fail(c, "Syntax error; near: \"%.40s\"", c->at[0] != '\0' ? c->at : "<EOF>");
}

static bool accept_token(struct expression_compiler *c, const char *token)
{
    size_t word = peek_word(c), n = strlen(token);
    bool found = (word == 0 || word == n) && strncasecmp(c->at, token, n) == 0;
    c->at += found ? n : 0;
    return found;
}

/* Consumes one of the tokens and returns it, or returns NULL. */
static const struct expression_token *accept_any(struct expression_compiler *c,
                                                 const struct expression_token *tokens)
{
    while (tokens->text != NULL && !accept_token(c, tokens->text)) {
        tokens++;
    }
    return tokens->text != NULL ? tokens : NULL;
}

static void expect_token(struct expression_compiler *c, const char *token)
{
    if (!accept_token(c, token)) {
        fail_syntax(c);
    }
}

void expression_parse_end(struct expression_compiler *c)
{
    if (c->at[strspn(c->at, WHITESPACE)] != '\0') {
        fail_syntax(c);
    }
}

/* ---- operands ---- */

/* Consumes a placeholder. Returns a new reference to its entry in a parameter, or NULL. */
static json_t *parse_placeholder(struct expression_compiler *c, const char *parameter)
{
    size_t n = peek_word(c);
    const char *word = c->at;
    json_t *value = json_object_getn(json_object_get(c->input, parameter), word, n);
    c->at += n;
    if (value == NULL || (word[0] == '#' && json_string_length(value) == 0)) {
        expression_fail(c, "%.*s is not defined in %s", (int)n, word, parameter);
    }
    return json_incref(value);
}

static json_t *parse_name(struct expression_compiler *c)
{
    size_t n = peek_word(c);
    if (c->at[0] == '#') {
        return parse_placeholder(c, "ExpressionAttributeNames");
    }
    if (!isalpha((unsigned char)c->at[0]) && c->at[0] != '_') {
        fail_syntax(c);
        return NULL;
    }
    c->at += n;
    return json_stringn(c->at - n, n);
}

static json_t *parse_index(struct expression_compiler *c)
{
    size_t n = peek_word(c);
    if (n == 0 || n > INDEX_DIGITS_MAX || strspn(c->at, "0123456789") != n) {
        fail_syntax(c);
        return NULL;
    }
    json_t *index = json_integer(strtol(c->at, NULL, 10));
    c->at += n;
    expect_token(c, "]");
    return index;
}

static struct dynamodb_expression *parse_path(struct expression_compiler *c)
{
    json_t *steps = json_array();
    for (json_t *step = parse_name(c); step != NULL;) {
        json_array_append_new(steps, step);
        step = accept_token(c, ".") ? parse_name(c) : accept_token(c, "[") ? parse_index(c) : NULL;
    }
    if (json_array_size(steps) > ATTRIBUTE_DEPTH_MAX) {
        expression_fail(c, "The document path has too many nesting levels");
    }
    return expression_new(c, EXPRESSION_PATH, steps);
}

static struct dynamodb_expression *parse_value(struct expression_compiler *c)
{
    if (peek_word(c) == 0 || c->at[0] != ':') {
        fail_syntax(c);
    }
    return expression_new(c, EXPRESSION_VALUE, parse_placeholder(c, "ExpressionAttributeValues"));
}

static struct dynamodb_expression *parse_operand(struct expression_compiler *c);
static struct dynamodb_expression *parse_junction(struct expression_compiler *c,
                                                  enum expression_kind kind);

static void parse_arguments(struct expression_compiler *c, struct dynamodb_expression *e)
{
    expect_token(c, "(");
    do {
        expression_append(e, parse_operand(c));
    } while (accept_token(c, ","));
    expect_token(c, ")");
}

static struct dynamodb_expression *parse_function(struct expression_compiler *c, size_t name_len)
{
    const struct expression_token *function =
        accept_any(c, c->in_update ? update_functions : condition_functions);
    if (function == NULL) {
        expression_fail(c, "Invalid function name; function: %.*s", (int)name_len, c->at);
        return expression_new(c, EXPRESSION_VALUE, NULL);
    }
    struct dynamodb_expression *e = expression_new(c, function->kind, NULL);
    parse_arguments(c, e);
    return expression_check(c, e);
}

/* Parses an operand, and if one of the operators follows, that operator's other operands. */
static struct dynamodb_expression *parse_operation(struct expression_compiler *c,
                                                   const struct expression_token *operators)
{
    struct dynamodb_expression *e = parse_operand(c);
    const struct expression_token *token = accept_any(c, operators);
    if (token == NULL) {
        return e;
    }
    e = expression_wrap(c, token->kind, e);
    if (e->kind == EXPRESSION_IN) {
        parse_arguments(c, e);
    } else {
        expression_append(e, parse_operand(c));
    }
    if (e->kind == EXPRESSION_BETWEEN) {
        expect_token(c, "AND");
        expression_append(e, parse_operand(c));
    }
    return expression_check(c, e);
}

static void enter_level(struct expression_compiler *c)
{
    if (++c->depth > NESTING_MAX) {
        expression_fail(c, "The expression has more than %d nesting levels", NESTING_MAX);
    }
}

/* Parentheses and functions may also yield a condition. The enclosing rule checks the kind. */
static struct dynamodb_expression *parse_operand(struct expression_compiler *c)
{
    struct dynamodb_expression *e;
    enter_level(c);
    size_t n = peek_word(c);
    if (accept_token(c, "(")) {
        e = c->in_update ? parse_operation(c, arithmetic) : parse_junction(c, EXPRESSION_OR);
        expect_token(c, ")");
    } else if (c->at[0] == ':') {
        e = parse_value(c);
    } else if (c->at[n + strspn(c->at + n, WHITESPACE)] == '(') {
        e = parse_function(c, n);
    } else {
        e = parse_path(c);
    }
    c->depth--;
    return e;
}

/* ---- conditions ---- */

static struct dynamodb_expression *require_condition(struct expression_compiler *c,
                                                     struct dynamodb_expression *e)
{
    if (e->kind >= EXPRESSION_PATH) {
        fail_syntax(c);
    }
    return e;
}

static struct dynamodb_expression *parse_negation(struct expression_compiler *c)
{
    if (!accept_token(c, "NOT")) {
        return parse_operation(c, comparators);
    }
    enter_level(c);
    struct dynamodb_expression *e = require_condition(c, parse_negation(c));
    c->depth--;
    return expression_wrap(c, EXPRESSION_NOT, e);
}

/* Parses terms that are joined by OR or by AND. */
static struct dynamodb_expression *parse_junction(struct expression_compiler *c,
                                                  enum expression_kind kind)
{
    struct dynamodb_expression *e = NULL;
    for (bool more = true; more;) {
        struct dynamodb_expression *term =
            kind == EXPRESSION_OR ? parse_junction(c, EXPRESSION_AND) : parse_negation(c);
        more = accept_token(c, kind == EXPRESSION_OR ? "OR" : "AND");
        if (e == NULL && !more) {
            return term;
        }
        e = e != NULL ? e : expression_new(c, kind, NULL);
        expression_append(e, require_condition(c, term));
    }
    return e;
}

struct dynamodb_expression *expression_parse_condition(struct expression_compiler *c)
{
    return require_condition(c, parse_junction(c, EXPRESSION_OR));
}

/* ---- updates and projections ---- */

static struct dynamodb_expression *parse_action(struct expression_compiler *c,
                                                enum expression_kind kind)
{
    struct dynamodb_expression *e = expression_wrap(c, kind, parse_path(c));
    if (kind == EXPRESSION_SET) {
        expect_token(c, "=");
        expression_append(e, parse_operation(c, arithmetic));
    } else if (kind != EXPRESSION_REMOVE) {
        expression_append(e, parse_value(c));
    }
    return expression_check(c, e);
}

struct dynamodb_expression *expression_parse_update(struct expression_compiler *c)
{
    struct dynamodb_expression *update = expression_new(c, EXPRESSION_SELECTION, json_object());
    bool seen[ARRAY_LEN(clauses)] = {false};
    for (const struct expression_token *clause; (clause = accept_any(c, clauses)) != NULL;) {
        if (seen[clause - clauses]) {
            expression_fail(c, "The \"%s\" section can only be used once in an update expression;",
                            clause->text);
        }
        seen[clause - clauses] = true;
        do {
            expression_select(c, update, parse_action(c, clause->kind));
        } while (accept_token(c, ","));
    }
    if (update->n_args == 0) {
        fail_syntax(c);
    }
    return update;
}

struct dynamodb_expression *expression_parse_projection(struct expression_compiler *c)
{
    struct dynamodb_expression *projection = expression_new(c, EXPRESSION_SELECTION, json_object());
    do {
        expression_select(c, projection, parse_path(c));
    } while (accept_token(c, ","));
    return projection;
}
