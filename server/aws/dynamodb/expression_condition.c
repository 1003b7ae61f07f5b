/* expression_condition.c: evaluates conditions. A comparison with a missing attribute, or of
 * different types, is false, except for <>. */
#include <string.h>

#include "server/aws/dynamodb/expression_impl.h"

static json_t *resolve_path(const json_t *path, const json_t *item)
{
    json_t *value = json_object_get(item, json_string_value(json_array_get(path, 0)));
    for (size_t i = 1; value != NULL && i < json_array_size(path); i++) {
        const json_t *step = json_array_get(path, i);
        value = json_is_string(step)
                    ? json_object_get(json_object_get(value, "M"), json_string_value(step))
                    : json_array_get(json_object_get(value, "L"), (size_t)json_integer_value(step));
    }
    return value;
}

json_t *expression_operand(const struct dynamodb_expression *e, const json_t *item)
{
    if (e->kind != EXPRESSION_SIZE) {
        return json_incref(e->kind == EXPRESSION_PATH ? resolve_path(e->json, item) : e->json);
    }
    json_t *value = expression_operand(e->args[0], item), *size = attribute_size(value);
    json_decref(value);
    return size;
}

static bool compare_values(enum expression_kind kind, const json_t *a, const json_t *b)
{
    int order;
    switch (kind) {
    case EXPRESSION_NE:
        return !attribute_equal(a, b);
    case EXPRESSION_LT:
        return attribute_order(a, b, &order) && order < 0;
    case EXPRESSION_LE:
        return attribute_order(a, b, &order) && order <= 0;
    case EXPRESSION_GT:
        return attribute_order(a, b, &order) && order > 0;
    case EXPRESSION_GE:
        return attribute_order(a, b, &order) && order >= 0;
    case EXPRESSION_BEGINS_WITH:
        return attribute_begins_with(a, b);
    case EXPRESSION_CONTAINS:
        return attribute_contains(a, b);
    case EXPRESSION_NOT_CONTAINS:
        return a != NULL && !attribute_contains(a, b);
    case EXPRESSION_HAS_TYPE:
        return a != NULL && strcmp(attribute_type(a), dynamodb_string(b, "S")) == 0;
    default: /* EQ and IN */
        return attribute_equal(a, b);
    }
}

static bool compare_with(enum expression_kind kind, const json_t *left,
                         const struct dynamodb_expression *operand, const json_t *item)
{
    json_t *right = expression_operand(operand, item);
    bool holds = compare_values(kind, left, right);
    json_decref(right);
    return holds;
}

static bool predicate_holds(const struct dynamodb_expression *e, const json_t *left,
                            const json_t *item)
{
    if (e->kind == EXPRESSION_EXISTS || e->kind == EXPRESSION_NOT_EXISTS) {
        return (left != NULL) == (e->kind == EXPRESSION_EXISTS);
    }
    if (e->kind == EXPRESSION_BETWEEN) {
        return compare_with(EXPRESSION_GE, left, e->args[1], item) &&
               compare_with(EXPRESSION_LE, left, e->args[2], item);
    }
    for (size_t i = 1; i < e->n_args; i++) {
        if (compare_with(e->kind, left, e->args[i], item)) {
            return true;
        }
    }
    return false;
}

bool expression_holds(const struct dynamodb_expression *condition, const json_t *item)
{
    if (condition == NULL) {
        return true;
    }
    if (condition->kind == EXPRESSION_NOT) {
        return !expression_holds(condition->args[0], item);
    }
    if (condition->kind == EXPRESSION_AND || condition->kind == EXPRESSION_OR) {
        bool decisive = condition->kind == EXPRESSION_OR;
        for (size_t i = 0; i < condition->n_args; i++) {
            if (expression_holds(condition->args[i], item) == decisive) {
                return decisive;
            }
        }
        return !decisive;
    }
    json_t *left = expression_operand(condition->args[0], item);
    bool holds = predicate_holds(condition, left, item);
    json_decref(left);
    return holds;
}
