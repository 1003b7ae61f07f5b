/* pattern.h: users' patterns on users' text, by PCRE2 with a bound on the work that a match may cost. */
#ifndef SLUICE_AGENT_PATTERN_H
#define SLUICE_AGENT_PATTERN_H

#include <stdbool.h>
#include <stddef.h>

#include "proto/util/err.h"

struct pattern;
enum pattern_where {
    PATTERN_ANYWHERE,
    PATTERN_AT_START, /* the text begins with it */
    PATTERN_WHOLE     /* it is the whole text */
};
/* NULL: it cannot be read, and why says where. Java's patterns mean the same here, but for rare forms. */
struct pattern *pattern_open(const char *text, enum pattern_where where, char why[ERR_MAX]);
void pattern_close(struct pattern *p); /* NULL: nothing */
unsigned pattern_groups(const struct pattern *p);
/* 1: it matches; 0: it does not; -1: given up, since it takes too long on this text. */
int pattern_match(struct pattern *p, const char *text, size_t n);
/* Group i of the last match, 0 is all of it. False: it took no part. */
bool pattern_group(const struct pattern *p, unsigned i, size_t *from, size_t *n);

#endif
