/* compose.h: from what a user writes to a continuous query that workers can run. */
#ifndef SLUICE_QUERY_COMPOSE_H
#define SLUICE_QUERY_COMPOSE_H

#include "client/query/plan/plan.h"
#include "client/query/shell/streams.h"
#include "proto/util/err.h"

/* Finds the streams that the text reads, unless q has inputs, and columns where none are declared; plans it; looks whether the
 * places that it writes to are there; and sets the number of partitions, if it has none and needs some. q is a message that owns
 * what it has. False: `why`. */
bool compose_query(struct streams *s, Sluice__Query *q, char why[ERR_MAX]);

#endif
