/* expression.h: DynamoDB's conditions, updates and projections. Pure.
 *
 *   condition  = a OR b | a AND b | NOT a | (a) | operand (= <> < <= > >=) operand
 *              | operand BETWEEN operand AND operand | operand IN (operand, ...)
 *              | attribute_exists(path) | attribute_not_exists(path) | attribute_type(path, :type)
 *              | begins_with(operand, operand) | contains(operand, operand)
 *   operand    = path | :value | size(operand)
 *   update     = SET path = term [(+ -) term], ... | REMOVE path, ...
 *              | ADD path :value, ... | DELETE path :value, ...
 *   term       = path | :value | if_not_exists(path, term) | list_append(term, term)
 *   projection = path, ...
 *   path       = name | #name | path.name | path.#name | path[index]
 *
 * The legacy parameters, such as Expected and AttributeUpdates, compile to the same trees. */
#ifndef SLUICE_DYNAMODB_EXPRESSION_H
#define SLUICE_DYNAMODB_EXPRESSION_H

#include "server/aws/dynamodb/attributes.h"

enum expression_kind {
    /* conditions */
    EXPRESSION_OR,
    EXPRESSION_AND,
    EXPRESSION_NOT,
    EXPRESSION_EQ,
    EXPRESSION_LT,
    EXPRESSION_LE,
    EXPRESSION_GT,
    EXPRESSION_GE,
    EXPRESSION_BETWEEN,
    EXPRESSION_BEGINS_WITH, /* EQ to BEGINS_WITH are allowed in key conditions */
    EXPRESSION_NE,
    EXPRESSION_IN,
    EXPRESSION_EXISTS,
    EXPRESSION_NOT_EXISTS,
    EXPRESSION_HAS_TYPE,
    EXPRESSION_CONTAINS,
    EXPRESSION_NOT_CONTAINS, /* legacy only */
    /* operands */
    EXPRESSION_PATH,
    EXPRESSION_VALUE,
    EXPRESSION_SIZE,
    EXPRESSION_IF_NOT_EXISTS,
    EXPRESSION_LIST_APPEND,
    EXPRESSION_PLUS,
    EXPRESSION_MINUS,
    /* actions: a path and, except for REMOVE, an operand */
    EXPRESSION_SET,
    EXPRESSION_REMOVE,
    EXPRESSION_ADD,
    EXPRESSION_DELETE,
    /* the root of an update or projection, whose arguments are actions or paths */
    EXPRESSION_SELECTION
};

struct dynamodb_expression {
    enum expression_kind kind;
    /* VALUE: the attribute. PATH: an array of names and list indexes. SELECTION: the paths as a
     * tree of {"M": {name: ...}} and {"L": {index: ...}}, whose leaves are indexes into `args`. */
    json_t *json;
    struct dynamodb_expression **args;
    size_t n_args;
    struct dynamodb_expression *allocated_before;
};

/* The expressions of one request, or of one part of a transaction. Absent ones are NULL. */
struct dynamodb_expressions {
    struct dynamodb_expression *condition, *filter, *key_condition, *update, *projection;
    struct dynamodb_expression *last_allocated;
};

/* Compiles all expressions and legacy parameters of `input`, and normalizes their values. Returns
 * false if one is invalid. Call expressions_free() in either case. */
bool expressions_compile(struct dynamodb_expressions *out, json_t *input, char err[ERR_MAX]);
void expressions_free(struct dynamodb_expressions *all);
/* Estimates the work of evaluating the expressions once, in bytes. Stops counting above `max`. */
size_t expressions_cost(const struct dynamodb_expressions *all, size_t max);

/* Evaluates a condition. `item` is NULL if it does not exist. A NULL condition holds. */
bool expression_holds(const struct dynamodb_expression *condition, const json_t *item);
/* Returns the updated item as a new reference, or NULL if the update does not fit the item. `item`
 * is not changed, and shares values with the result. A NULL update changes nothing. */
json_t *expression_update(const struct dynamodb_expression *update, json_t *item,
                          char err[ERR_MAX]);
/* Returns the parts of the item that a projection or an update names, as a new reference. A NULL
 * selection names everything. */
json_t *expression_project(const struct dynamodb_expression *selection, json_t *item);

#endif
