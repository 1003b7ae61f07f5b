/* query_input.h: flattens CloudWatch inputs, in every protocol that AWS SDKs use, to values with
 * paths such as MetricData.member.1.Dimensions.member.2.Name. Pure. */
#ifndef SLUICE_QUERY_INPUT_H
#define SLUICE_QUERY_INPUT_H

#include "server/aws/aws_source.h"

struct query_value {
    /* {NULL, 0} if the value is a number; booleans are the strings "true" and "false" */
    struct aws_text text;
    double number;
};
/* Callback for one value. Returns NULL, or an error message. Strings point into the body, which
 * parsing overwrites; the path is valid only during the call. */
typedef const char *(*query_value_fn)(void *arg, struct aws_text path, const struct query_value *v);

/* These pass each value to the callback, in order, until it reports an error. They return that
 * error, a parse error, or NULL. */
const char *query_input_form(char *body, size_t n, query_value_fn take,
                             void *arg); /* application/x-www-form-urlencoded */
const char *query_input_tree(enum aws_format format, char *body, size_t n, query_value_fn take,
                             void *arg);

/* If the next component of *path is `name`, consumes it and returns true. */
bool query_step(struct aws_text *path, const char *name);
/* Consumes a list index from *path and returns it, counting from 1. Returns 0 if there is none or
 * it exceeds `max`. */
unsigned query_entry(struct aws_text *path, unsigned max);

enum { QUERY_NAME_MAX = 255, QUERY_VALUE_MAX = 1024 /* maximum length of a dimension's value */ };
/* Converts a value to a finite number between -2^360 and 2^360. Returns NULL, or an error
 * message. */
const char *query_number(double *out, const struct query_value *v);
/* Converts a value to milliseconds since 1970. Returns NULL, or an error message. */
const char *query_time(uint64_t *ms, const struct query_value *v);
/* Checks that a value is a string of 1 to `max` printable ASCII characters. Returns NULL, or an
 * error message. */
const char *query_text(struct aws_text *out, const struct query_value *v, size_t max);

#endif
