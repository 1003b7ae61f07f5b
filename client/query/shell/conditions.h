/* conditions.h: what a statement's conditions say of the records that it needs.
 *
 * DuckDB applies all conditions itself. This only spares reading what none of them could let through: so what
 * is not understood here makes a statement slower, and never wrong. */
#ifndef SLUICE_QUERY_CONDITIONS_H
#define SLUICE_QUERY_CONDITIONS_H

#include "client/query/shell/streams.h"

/* Narrows the ranges of the tables that are named in the SELECT. They cover everything before. */
void conditions_apply(struct streams *s, struct stream_table *const *tables, size_t n,
                      const char *query);

#endif
