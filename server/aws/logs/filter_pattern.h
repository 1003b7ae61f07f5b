/* filter_pattern.h: the filter patterns of CloudWatch Logs. No I/O.
 *
 *   ERROR "timed out" -retry         terms that a message must contain, or must not
 *   ?ERROR ?WARN                     any of the terms
 *   %4[0-9]{2}%                      a regular expression, also as a term or value
 *   { $.a[0].b = "x*" && $.n > 3 }   a JSON message; also ||, IS NULL and NOT EXISTS
 *   [ip, ..., status = 4*, n > 9]    a message of space-delimited fields */
#ifndef SLUICE_LOGS_FILTER_PATTERN_H
#define SLUICE_LOGS_FILTER_PATTERN_H

#include <stddef.h>
#include <stdint.h>

#include "proto/util/err.h"

enum { FILTER_PATTERN_MAX = 1024 }; /* bytes */
enum pattern_result { PATTERN_DIFFERS, PATTERN_MATCHES, PATTERN_TOO_COSTLY };

struct filter_pattern;

/* Returns NULL and fills `err` if the pattern is invalid. An empty pattern matches everything. */
struct filter_pattern *filter_pattern_parse(const char *text, char err[ERR_MAX]);
/* Accepts NULL. */
void filter_pattern_free(struct filter_pattern *p);
/* Matches a message, and adds the work that this took, roughly in bytes, to *cost. */
enum pattern_result filter_pattern_match(const struct filter_pattern *p, const char *message,
                                         size_t len, uint64_t *cost);

#endif
