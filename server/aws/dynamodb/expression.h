/* expression.h: DynamoDB's expressions about one item, as far as AWS's libraries use them: names of attributes at the top, no paths into them. Pure.
 *
 *   condition = a OR b | a AND b | NOT a | (a) | attribute_exists(name) | attribute_not_exists(name) | operand = <> < <= > >= operand
 *   update    = SET name = operand, ... | REMOVE name, ... | ADD name :value, ...     each at most once
 *   operand   = :value | name;  name = #name | name
 *
 * The older parameters Expected and AttributeUpdates are read here, too. */
#ifndef SLUICE_DYNAMODB_EXPRESSION_H
#define SLUICE_DYNAMODB_EXPRESSION_H

#include <jansson.h>

#include "proto/util/err.h"

enum { EXPRESSION_MAX = 4096 /* bytes of a text */ };

/* What a request has besides the text. */
struct expression_words {
    const json_t *names, *values;
};

/* 1: it holds for the item (NULL: there is none), 0: not, -1: malformed, and why. */
int expression_holds(const char *text, const struct expression_words *w, const json_t *item,
                     char why[ERR_MAX]);
/* Changes the item. 0, or -1: malformed, and why. */
int expression_update(const char *text, const struct expression_words *w, json_t *item,
                      char why[ERR_MAX]);

/* {"name": {"Value": ..., "Exists": ...}} or {"name": {"ComparisonOperator": ..., "AttributeValueList": [...]}}: all must hold. */
int expected_holds(const json_t *expected, const json_t *item, char why[ERR_MAX]);
/* {"name": {"Action": "PUT", "Value": ...}}; also ADD and DELETE. */
int updates_apply(const json_t *updates, json_t *item, char why[ERR_MAX]);

#endif
