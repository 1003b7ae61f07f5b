/* filter.h: selects the records that a mapping passes on, with the event patterns of Lambda and
 * EventBridge.
 *
 *   {"partitionKey":["a"],
 *    "data":{"price":[{"numeric":[">",10]}], "state":[{"anything-but":"new"}]}}
 *
 * Every field of a pattern must match one of its rules. The fields are those of the event's
 * `kinesis` object, with `data` parsed as JSON. A pattern on `data` never matches a record that is
 * not JSON.
 *
 * A rule is a literal value, or prefix, suffix, equals-ignore-case, wildcard, anything-but, numeric
 * or exists. $or combines fields. No I/O. */
#ifndef SLUICE_FUNCTIONS_FILTER_H
#define SLUICE_FUNCTIONS_FILTER_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "proto/util/err.h"

enum { FILTER_PATTERNS_MAX = 10, FILTER_PATTERN_MAX = 4096 };

struct filter;
/* Parses and validates `n` patterns. Returns NULL if one is invalid, with its number and the reason
 * in `err`. */
struct filter *filter_open(char *const *patterns, size_t n, char err[ERR_MAX]);
void filter_close(struct filter *f); /* `f` may be NULL */

struct filter_record {
    const void *key, *data;
    size_t key_len, data_len;
    const char *sequence;
    uint64_t time_ms;
};
/* Returns true if the record matches at least one of the patterns. Thread-safe. */
bool filter_matches(const struct filter *f, const struct filter_record *r);

#endif
