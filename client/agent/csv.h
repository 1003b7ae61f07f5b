/* csv.h: splits a delimited line into columns. */
#ifndef SLUICE_AGENT_CSV_H
#define SLUICE_AGENT_CSV_H

#include <stdbool.h>
#include <stddef.h>

#include "client/agent/pattern.h"
#include "proto/util/err.h"
#include "proto/util/strbuf.h"

struct csv {       /* a column delimiter: either a literal string or a pattern */
    char text[16]; /* literal delimiter of n bytes */
    size_t n;
    struct pattern *pattern; /* delimiter pattern, or NULL; if it is set, n is 0 */
};
/* Parses a delimiter: a literal string, or a pattern such as "\\t" or "[,;] *", as the Kinesis
 * Agent accepts. Returns false and fills err if it is invalid. */
bool csv_open(struct csv *c, const char *delimiter, char err[ERR_MAX]);
void csv_close(struct csv *c);
/* Copies the next column of the n-byte line p to `column`, without its quotes. *at is the offset to
 * continue from, initially 0. Returns false if there are no more columns. */
bool csv_next(struct csv *c, const char *p, size_t n, size_t *at, struct strbuf *column);

#endif
