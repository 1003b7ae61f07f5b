/* filter.h: which records a mapping passes on, by the event patterns of Lambda and EventBridge.
 *
 *   {"partitionKey":["a"], "data":{"price":[{"numeric":[">",10]}], "state":[{"anything-but":"new"}]}}
 *
 * All fields of a pattern must fit, each by one of its rules. Fields are those of the event's `kinesis`
 * object; `data` is the record's as JSON. A pattern about `data` fits no record whose data are not JSON.
 *
 * Rules: a value; prefix, suffix, equals-ignore-case, wildcard, anything-but, numeric,
 * exists; and $or between fields. Pure. */
#ifndef SLUICE_FUNCTIONS_FILTER_H
#define SLUICE_FUNCTIONS_FILTER_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "proto/util/err.h"

enum { FILTER_PATTERNS_MAX = 10, FILTER_PATTERN_MAX = 4096 };

struct filter;
/* NULL: `why` names the pattern and what is wrong with it. */
struct filter *filter_open(char *const *patterns, size_t n, char why[ERR_MAX]);
void filter_close(struct filter *f); /* NULL is fine */

struct filter_record {
    const void *key, *data;
    size_t key_len, data_len;
    const char *sequence;
    uint64_t time_ms;
};
/* Does one of the patterns fit? Any thread. */
bool filter_fits(const struct filter *f, const struct filter_record *r);

#endif
