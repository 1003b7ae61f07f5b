/* attributes.h: attribute values in DynamoDB's JSON format: {"S": "text"}, {"N": "5"},
 * {"L": [...]}. NULL is a missing attribute. Pure.
 *
 * Every function accepts any JSON, because native requests can store any item. */
#ifndef SLUICE_DYNAMODB_ATTRIBUTES_H
#define SLUICE_DYNAMODB_ATTRIBUTES_H

#include <jansson.h>

#include "proto/util/err.h"
#include "proto/util/strbuf.h"

enum { ATTRIBUTE_DEPTH_MAX = 32 };
#define INVALID_PARAMETER "One or more parameter values were invalid: "

/* Returns a member of a JSON object, or "" if it is missing or not a string. */
const char *dynamodb_string(const json_t *object, const char *member);
/* Returns true if `word` is one of the space-separated `words`. */
bool dynamodb_word_in(const char *word, const char *words);

/* Returns "S", "NS" and so on, or "" for a missing attribute. */
const char *attribute_type(const json_t *value);
/* Returns true if the attribute has one of the space-separated types. */
bool attribute_is(const json_t *value, const char *types);
/* Returns the JSON value inside the attribute, or NULL. */
json_t *attribute_content(const json_t *value);

/* Validates an attribute and rewrites its numbers in their shortest form. */
bool attribute_normalize(json_t *value, char err[ERR_MAX]);
/* Applies attribute_normalize() to each member of an item or key. */
bool attributes_normalize(json_t *item, char err[ERR_MAX]);
/* Returns the number of levels of lists and maps, counting the innermost value. */
unsigned attribute_depth(const json_t *value);

/* Appends bytes that sort as the attribute does. Returns false unless its type is S, N or B. */
bool attribute_bytes(const json_t *value, struct strbuf *out);
/* Compares the results of attribute_bytes(). Returns -1, 0 or 1. */
int attribute_bytes_compare(const struct strbuf *a, const struct strbuf *b);
/* Compares numbers by value and sets in any order. A missing attribute equals nothing. */
bool attribute_equal(const json_t *a, const json_t *b);
/* Sets *order to -1, 0 or 1. Returns false unless both have the same type, S, N or B. */
bool attribute_order(const json_t *a, const json_t *b, int *order);

/* The functions begins_with and contains. */
bool attribute_begins_with(const json_t *value, const json_t *prefix);
bool attribute_contains(const json_t *value, const json_t *part);
/* The function size. Returns a new number, or NULL for a type without a size. */
json_t *attribute_size(const json_t *value);

/* Returns a + b or a - b as a new number, or NULL if the result cannot be stored. */
json_t *attribute_sum(const json_t *a, const json_t *b, bool subtract, char err[ERR_MAX]);
/* Returns the union or difference of two sets of one type as a new set, or NULL if it is empty. */
json_t *attribute_combine_sets(const json_t *a, const json_t *b, bool subtract);

#endif
