/* expression.h: the subset of DynamoDB's expressions that AWS's libraries use. Only top-level
 * attributes can be named; paths are not supported. Pure.
 *
 *   condition = a OR b | a AND b | NOT a | (a)
 *             | attribute_exists(name) | attribute_not_exists(name)
 *             | operand COMPARISON operand, with one of = <> < <= > >=
 *   update    = SET name = operand, ... | REMOVE name, ... | ADD name :value, ...
 *   operand   = :value | name
 *   name      = #name | attribute
 *
 * The legacy parameters Expected and AttributeUpdates are also handled here. */
#ifndef SLUICE_DYNAMODB_EXPRESSION_H
#define SLUICE_DYNAMODB_EXPRESSION_H

#include <jansson.h>

#include "proto/util/err.h"

enum { EXPRESSION_MAX = 4096 /* maximum length of an expression in bytes */ };

/* A request's ExpressionAttributeNames and ExpressionAttributeValues. */
struct expression_placeholders {
    const json_t *names, *values;
};

/* Evaluates a condition on an item, which is NULL if it does not exist. Returns 1 if true, 0 if
 * false, or -1 with a message in `err` if the condition is malformed. */
int expression_holds(const char *text, const struct expression_placeholders *w, const json_t *item,
                     char err[ERR_MAX]);
/* Applies an update expression to the item. Returns 0, or -1 with a message in `err`. */
int expression_update(const char *text, const struct expression_placeholders *w, json_t *item,
                      char err[ERR_MAX]);

/* Evaluates the legacy parameter Expected, whose entries must all hold. Each is {"name": {"Value":
 * ..., "Exists": ...}} or {"name": {"ComparisonOperator": ..., "AttributeValueList": [...]}}.
 * Returns as expression_holds() does. */
int expected_holds(const json_t *expected, const json_t *item, char err[ERR_MAX]);
/* Applies the legacy parameter AttributeUpdates: {"name": {"Action": "PUT", "Value": ...}}, or ADD
 * or DELETE. Returns 0, or -1 with a message in `err`. */
int updates_apply(const json_t *updates, json_t *item, char err[ERR_MAX]);

#endif
