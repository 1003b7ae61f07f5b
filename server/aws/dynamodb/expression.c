/* expression.c: builds and checks the expression trees of a request. */
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include "proto/base.h"
#include "server/aws/dynamodb/expression_impl.h"

#define ALL_TYPES "S N B SS NS BS L M BOOL NULL"

static const struct expression_signature {
    size_t n_args;     /* 0: checked separately */
    const char *types; /* of the arguments that are constants */
    bool needs_path;   /* as its first argument */
} signatures[EXPRESSION_SELECTION] = {
    [EXPRESSION_EQ] = {2, ALL_TYPES, false},
    [EXPRESSION_NE] = {2, ALL_TYPES, false},
    [EXPRESSION_LT] = {2, "S N B", false},
    [EXPRESSION_LE] = {2, "S N B", false},
    [EXPRESSION_GT] = {2, "S N B", false},
    [EXPRESSION_GE] = {2, "S N B", false},
    [EXPRESSION_BETWEEN] = {3, "S N B", false},
    [EXPRESSION_BEGINS_WITH] = {2, "S B", false},
    [EXPRESSION_IN] = {0, ALL_TYPES, false},
    [EXPRESSION_EXISTS] = {1, ALL_TYPES, true},
    [EXPRESSION_NOT_EXISTS] = {1, ALL_TYPES, true},
    [EXPRESSION_HAS_TYPE] = {2, ALL_TYPES, false},
    [EXPRESSION_CONTAINS] = {2, ALL_TYPES, false},
    [EXPRESSION_NOT_CONTAINS] = {2, ALL_TYPES, false},
    [EXPRESSION_SIZE] = {1, "S B SS NS BS L M", false},
    [EXPRESSION_IF_NOT_EXISTS] = {2, ALL_TYPES, true},
    [EXPRESSION_LIST_APPEND] = {2, "L", false},
    [EXPRESSION_PLUS] = {2, "N", false},
    [EXPRESSION_MINUS] = {2, "N", false},
    [EXPRESSION_SET] = {2, ALL_TYPES, true},
    [EXPRESSION_REMOVE] = {1, ALL_TYPES, true},
    [EXPRESSION_ADD] = {2, "N SS NS BS", true},
    [EXPRESSION_DELETE] = {2, "SS NS BS", true},
};

void expression_fail(struct expression_compiler *c, const char *format, ...)
{
    if (!c->failed) {
        struct strbuf message = strbuf_fixed(c->err, ERR_MAX);
        va_list args;
        va_start(args, format);
        strbuf_printf(&message, "Invalid %s: ", c->parameter);
        strbuf_vprintf(&message, format, args);
        va_end(args);
    }
    c->failed = true;
    c->at = "";
}

struct dynamodb_expression *expression_new(struct expression_compiler *c, enum expression_kind kind,
                                           json_t *json)
{
    struct dynamodb_expression *e = xmalloc(sizeof *e);
    *e = (struct dynamodb_expression){
        .kind = kind, .json = json, .allocated_before = c->all->last_allocated};
    c->all->last_allocated = e;
    return e;
}

void expression_append(struct dynamodb_expression *e, struct dynamodb_expression *argument)
{
    e->args = xrealloc(e->args, (e->n_args + 1) * sizeof(struct dynamodb_expression *));
    e->args[e->n_args++] = argument;
}

struct dynamodb_expression *expression_wrap(struct expression_compiler *c,
                                            enum expression_kind kind,
                                            struct dynamodb_expression *first)
{
    struct dynamodb_expression *e = expression_new(c, kind, NULL);
    expression_append(e, first);
    return e;
}

void expressions_free(struct dynamodb_expressions *all)
{
    while (all->last_allocated != NULL) {
        struct dynamodb_expression *e = all->last_allocated;
        all->last_allocated = e->allocated_before;
        json_decref(e->json);
        free(e->args);
        free(e);
    }
}

size_t expressions_cost(const struct dynamodb_expressions *all, size_t max)
{
    size_t cost = 0;
    for (const struct dynamodb_expression *e = all->last_allocated; e != NULL && cost <= max;
         e = e->allocated_before) {
        cost += sizeof *e + json_dumpb(e->json, NULL, 0, JSON_COMPACT);
    }
    return cost;
}

/* ---- checks ---- */

static const json_t *constant_argument(const struct dynamodb_expression *e, size_t i)
{
    return e->args[i]->kind == EXPRESSION_VALUE ? e->args[i]->json : NULL;
}

static void check_constants(struct expression_compiler *c, const struct dynamodb_expression *e)
{
    const json_t *last = constant_argument(e, e->n_args - 1);
    int order;
    if (e->kind == EXPRESSION_HAS_TYPE && last != NULL &&
        !dynamodb_word_in(dynamodb_string(last, "S"), ALL_TYPES)) {
        expression_fail(c, "Invalid attribute type name found; valid types: " ALL_TYPES);
    }
    if (e->kind == EXPRESSION_BETWEEN && last != NULL && constant_argument(e, 1) != NULL &&
        (!attribute_order(constant_argument(e, 1), last, &order) || order > 0)) {
        expression_fail(c, "The BETWEEN operator requires two values of one type, the lower first");
    }
}

struct dynamodb_expression *expression_check(struct expression_compiler *c,
                                             struct dynamodb_expression *e)
{
    const struct expression_signature *s = &signatures[e->kind];
    if (e->kind == EXPRESSION_IN ? e->n_args < 2 || e->n_args > 1 + EXPRESSION_IN_MAX
                                 : e->n_args != s->n_args) {
        expression_fail(c, "Incorrect number of operands for operator or function: %zu", e->n_args);
        return e;
    }
    if (e->kind < EXPRESSION_SET && ++c->n_operators > EXPRESSION_OPERATORS_MAX) {
        expression_fail(c, "There are more than %d operators", EXPRESSION_OPERATORS_MAX);
    }
    if (s->needs_path && e->args[0]->kind != EXPRESSION_PATH) {
        expression_fail(c, "Operator or function requires a document path");
    }
    for (size_t i = 0; i < e->n_args; i++) {
        const char *type =
            e->args[i]->kind == EXPRESSION_SIZE ? "N" : attribute_type(constant_argument(e, i));
        if (e->args[i]->kind < EXPRESSION_PATH) {
            expression_fail(c, "A condition cannot be used as an operand");
        } else if (type[0] != '\0' && !dynamodb_word_in(type, s->types)) {
            expression_fail(c, "Incorrect operand type for operator or function; operand type: %s",
                            type);
        }
    }
    check_constants(c, e);
    return e;
}

/* Adds a path to a selection's tree. Returns false if it overlaps or conflicts with another. */
static bool insert_path(json_t *node, const json_t *path, size_t leaf)
{
    for (size_t i = 0; i < json_array_size(path); i++) {
        const json_t *step = json_array_get(path, i);
        char index[EXPRESSION_INDEX_SIZE];
        snprintf(index, sizeof index, "%lld", json_integer_value(step));
        const char *type = json_is_string(step) ? "M" : "L";
        const char *key = json_is_string(step) ? json_string_value(step) : index;
        if (json_is_object(node) && json_object_size(node) == 0) {
            json_object_set_new(node, type, json_object());
        }
        json_t *children = json_object_get(node, type);
        bool last = i + 1 == json_array_size(path);
        node = json_object_get(children, key);
        if (children == NULL || (last && node != NULL)) {
            return false;
        }
        if (node == NULL) {
            node = last ? json_integer((json_int_t)leaf) : json_object();
            json_object_set_new(children, key, node);
        }
    }
    return true;
}

void expression_select(struct expression_compiler *c, struct dynamodb_expression *selection,
                       struct dynamodb_expression *e)
{
    const json_t *path = e->kind == EXPRESSION_PATH ? e->json : e->args[0]->json;
    if (!c->failed && !insert_path(selection->json, path, selection->n_args)) {
        expression_fail(c,
                        "Two document paths overlap or conflict with each other; must remove or "
                        "rewrite one of these paths; attribute: %s",
                        json_string_value(json_array_get(path, 0)));
    }
    expression_append(selection, e);
}

/* ---- parameters ---- */

typedef struct dynamodb_expression *(*expression_rule)(struct expression_compiler *c);

/* Starts to compile a parameter. Returns its value, or NULL if there is nothing to compile. */
static const json_t *begin_parameter(struct expression_compiler *c, const char *parameter,
                                     const struct dynamodb_expression *earlier)
{
    const json_t *value = json_object_get(c->input, parameter);
    c->parameter = parameter;
    c->n_operators = 0;
    if (value != NULL && earlier != NULL) {
        expression_fail(c, "Can not use both expression and non-expression parameters");
    }
    return c->failed ? NULL : value;
}

static void compile_string(struct expression_compiler *c, const char *parameter,
                           expression_rule rule, struct dynamodb_expression **out)
{
    const json_t *text = begin_parameter(c, parameter, *out);
    if (text == NULL) {
        return;
    }
    c->at = json_string_value(text);
    c->in_update = rule == expression_parse_update;
    if (json_string_length(text) == 0 || json_string_length(text) > EXPRESSION_MAX) {
        expression_fail(c, "The expression must be a string of 1 to %d bytes", EXPRESSION_MAX);
    }
    *out = rule(c);
    expression_parse_end(c);
}

static void compile_legacy(struct expression_compiler *c, const char *parameter,
                           expression_rule rule, struct dynamodb_expression **out)
{
    if (begin_parameter(c, parameter, *out) != NULL) {
        *out = rule(c);
    }
}

bool expressions_compile(struct dynamodb_expressions *out, json_t *input, char err[ERR_MAX])
{
    struct expression_compiler c = {.all = out, .input = input, .err = err};
    json_t *values = json_object_get(input, "ExpressionAttributeValues");
    *out = (struct dynamodb_expressions){0};
    if (values != NULL && !attributes_normalize(values, err)) {
        return false;
    }
    compile_legacy(&c, "AttributeUpdates", expression_legacy_update, &out->update);
    compile_legacy(&c, "Expected", expression_legacy_condition, &out->condition);
    compile_legacy(&c, "KeyConditions", expression_legacy_condition, &out->key_condition);
    compile_legacy(&c, "QueryFilter", expression_legacy_condition, &out->filter);
    compile_legacy(&c, "ScanFilter", expression_legacy_condition, &out->filter);
    compile_legacy(&c, "AttributesToGet", expression_legacy_projection, &out->projection);
    compile_string(&c, "UpdateExpression", expression_parse_update, &out->update);
    compile_string(&c, "ConditionExpression", expression_parse_condition, &out->condition);
    compile_string(&c, "KeyConditionExpression", expression_parse_condition, &out->key_condition);
    compile_string(&c, "FilterExpression", expression_parse_condition, &out->filter);
    compile_string(&c, "ProjectionExpression", expression_parse_projection, &out->projection);
    return !c.failed;
}
