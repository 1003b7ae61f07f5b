/* expression_legacy.c: compiles the parameters that preceded expressions. The KCL uses them. */
#include <string.h>

#include "proto/base.h"
#include "server/aws/dynamodb/expression_impl.h"

enum { ATTRIBUTES_TO_GET_MAX = EXPRESSION_MAX / 2 }; /* as many as a projection can name */

static const char *const operator_names[EXPRESSION_PATH] = {
    [EXPRESSION_EQ] = "EQ",
    [EXPRESSION_NE] = "NE",
    [EXPRESSION_LT] = "LT",
    [EXPRESSION_LE] = "LE",
    [EXPRESSION_GT] = "GT",
    [EXPRESSION_GE] = "GE",
    [EXPRESSION_BETWEEN] = "BETWEEN",
    [EXPRESSION_BEGINS_WITH] = "BEGINS_WITH",
    [EXPRESSION_IN] = "IN",
    [EXPRESSION_EXISTS] = "NOT_NULL",
    [EXPRESSION_NOT_EXISTS] = "NULL",
    [EXPRESSION_CONTAINS] = "CONTAINS",
    [EXPRESSION_NOT_CONTAINS] = "NOT_CONTAINS",
};

static struct dynamodb_expression *top_level_path(struct expression_compiler *c, const char *name)
{
    return expression_new(c, EXPRESSION_PATH, json_pack("[s]", name));
}

/* Appends a constant argument, unless `value` is NULL. */
static void append_constant(struct expression_compiler *c, struct dynamodb_expression *e,
                            json_t *value)
{
    char err[ERR_MAX];
    if (value == NULL) {
        return;
    }
    if (!attribute_normalize(value, err)) {
        expression_fail(c, "%s", err);
    }
    expression_append(e, expression_new(c, EXPRESSION_VALUE, json_incref(value)));
}

static enum expression_kind comparison_kind(struct expression_compiler *c, const json_t *entry)
{
    const char *name = dynamodb_string(entry, "ComparisonOperator");
    const json_t *exists = json_object_get(entry, "Exists");
    if (name[0] == '\0' && json_object_get(entry, "AttributeValueList") == NULL &&
        (exists == NULL || json_is_boolean(exists))) {
        return json_is_false(exists) ? EXPRESSION_NOT_EXISTS : EXPRESSION_EQ;
    }
    for (size_t i = 0; exists == NULL && i < ARRAY_LEN(operator_names); i++) {
        if (operator_names[i] != NULL && strcmp(operator_names[i], name) == 0) {
            return (enum expression_kind)i;
        }
    }
    expression_fail(c, "ComparisonOperator is missing, unknown, or combined with Exists");
    return EXPRESSION_EQ;
}

struct dynamodb_expression *expression_legacy_condition(struct expression_compiler *c)
{
    bool any = strcmp(dynamodb_string(c->input, "ConditionalOperator"), "OR") == 0 &&
               strcmp(c->parameter, "KeyConditions") != 0;
    struct dynamodb_expression *all = expression_new(c, any ? EXPRESSION_OR : EXPRESSION_AND, NULL);
    json_t *entries = json_object_get(c->input, c->parameter), *entry;
    const char *name;
    json_object_foreach(entries, name, entry)
    {
        struct dynamodb_expression *e =
            expression_wrap(c, comparison_kind(c, entry), top_level_path(c, name));
        const json_t *values = json_object_get(entry, "AttributeValueList");
        append_constant(c, e, json_object_get(entry, "Value"));
        for (size_t i = 0; i < json_array_size(values) && i <= EXPRESSION_IN_MAX; i++) {
            append_constant(c, e, json_array_get(values, i));
        }
        expression_append(all, expression_check(c, e));
        if (c->failed) {
            break;
        }
    }
    return all->n_args > 0 ? all : NULL;
}

static enum expression_kind action_kind(struct expression_compiler *c, const json_t *entry)
{
    const char *action = dynamodb_string(entry, "Action");
    if (strcmp(action, "DELETE") == 0) {
        return json_object_get(entry, "Value") != NULL ? EXPRESSION_DELETE : EXPRESSION_REMOVE;
    }
    if (json_object_get(entry, "Action") != NULL && !dynamodb_word_in(action, "ADD PUT")) {
        expression_fail(c, "Action must be ADD, PUT or DELETE");
    }
    return strcmp(action, "ADD") == 0 ? EXPRESSION_ADD : EXPRESSION_SET;
}

struct dynamodb_expression *expression_legacy_update(struct expression_compiler *c)
{
    struct dynamodb_expression *update = expression_new(c, EXPRESSION_SELECTION, json_object());
    json_t *entries = json_object_get(c->input, c->parameter), *entry;
    const char *name;
    json_object_foreach(entries, name, entry)
    {
        struct dynamodb_expression *e =
            expression_wrap(c, action_kind(c, entry), top_level_path(c, name));
        json_t *value = json_object_get(entry, "Value");
        append_constant(c, e, value);
        /* Unlike an expression's ADD, this one also appends to lists. */
        bool appends = e->kind == EXPRESSION_ADD && attribute_is(value, "L");
        expression_select(c, update, appends ? e : expression_check(c, e));
        if (c->failed) {
            break;
        }
    }
    return update->n_args > 0 ? update : NULL;
}

struct dynamodb_expression *expression_legacy_projection(struct expression_compiler *c)
{
    struct dynamodb_expression *projection = expression_new(c, EXPRESSION_SELECTION, json_object());
    const json_t *names = json_object_get(c->input, c->parameter);
    if (json_array_size(names) == 0 || json_array_size(names) > ATTRIBUTES_TO_GET_MAX) {
        expression_fail(c, "The list must have 1 to %d names", ATTRIBUTES_TO_GET_MAX);
    }
    for (size_t i = 0; i < json_array_size(names) && !c->failed; i++) {
        const char *name = json_string_value(json_array_get(names, i));
        if (name == NULL) {
            expression_fail(c, "A name must be a string");
        } else {
            expression_select(c, projection, top_level_path(c, name));
        }
    }
    return projection;
}
