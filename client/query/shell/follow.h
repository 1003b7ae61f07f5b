/* follow.h: a SELECT whose result goes on while records arrive.
 *
 * If each record makes its own rows, they are written as they come. Else the records that the statement needs are
 * kept in memory, and the result is written anew whenever it has changed. */
#ifndef SLUICE_QUERY_FOLLOW_H
#define SLUICE_QUERY_FOLLOW_H

#include "client/query/shell/session.h"
#include "proto/util/err.h"

/* Until *stop, or a failure: false with `why`. redraw: a changed result takes the place of the one before on the
 * terminal. */
bool follow_run(struct session *s, const char *statement, FILE *to, bool redraw,
                const volatile int *stop, char why[ERR_MAX]);

#endif
