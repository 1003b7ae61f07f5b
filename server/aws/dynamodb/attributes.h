/* attributes.h: attribute values in DynamoDB's JSON format: {"S": "text"}, {"N": "5"}, {"L":
 * [...]}. Pure. */
#ifndef SLUICE_DYNAMODB_ATTRIBUTES_H
#define SLUICE_DYNAMODB_ATTRIBUTES_H

#include <jansson.h>
#include <stdbool.h>

/* Returns true if `value` is a well-formed attribute of type S, N, B, BOOL, NULL, SS, NS, BS, L or
 * M. */
bool attribute_ok(const json_t *value);
/* Returns true if `item` is an object whose members are all well-formed attributes. */
bool attributes_ok(const json_t *item);
/* Compares two attributes: numbers by value ("1.0" equals "1"), sets in any order. NULL is a
 * missing attribute and equals nothing. */
bool attribute_equal(const json_t *a, const json_t *b);
/* Sets *order to a negative, zero or positive value as a is less than, equal to or greater than b.
 * Returns false unless both are strings or both are numbers. */
bool attribute_order(const json_t *a, const json_t *b, int *order);
/* Returns a new attribute with the value a + b, where a NULL `a` counts as 0. Returns NULL unless
 * both are integers of at most 18 digits. */
json_t *attribute_sum(const json_t *a, const json_t *b);

#endif
