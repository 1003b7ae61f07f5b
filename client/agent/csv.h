/* csv.h: cuts a line of a table into its columns. */
#ifndef SLUICE_AGENT_CSV_H
#define SLUICE_AGENT_CSV_H

#include <stdbool.h>
#include <stddef.h>

#include "client/agent/pattern.h"
#include "proto/util/err.h"
#include "proto/util/strbuf.h"

struct csv {       /* one of the two */
    char text[16]; /* stands between two columns */
    size_t n;
    struct pattern *pattern; /* or whatever matches this; n is 0 */
};
/* Reads a delimiter: a text, or a pattern such as "\\t" or "[,;] *", which the Kinesis Agent takes. False:
 * it can be neither. */
bool csv_open(struct csv *c, const char *delimiter, char why[ERR_MAX]);
void csv_close(struct csv *c);
/* The next column of the n bytes at p, of which *at are used up: written to column, without its quotes if
 * it had some. False: there is none any more. *at is 0 at first. */
bool csv_next(struct csv *c, const char *p, size_t n, size_t *at, struct strbuf *column);

#endif
