/* output.h: rows for people and programs. */
#ifndef SLUICE_QUERY_OUTPUT_H
#define SLUICE_QUERY_OUTPUT_H

#include <stdint.h>
#include <stdio.h>

#include "client/query/db/rows.h"

enum output_format {
    OUTPUT_TABLE,
    OUTPUT_LIST,
    OUTPUT_CSV,
    OUTPUT_JSON
}; /* LIST: a line for each value */

struct output;
/* cut: on a terminal long values are cut off, and marked. alone: without the columns' names and the number of rows. */
struct output *output_open(enum output_format format, bool cut, bool alone, FILE *to);
/* Writes what still waits, and how many rows there were. The sink is not used after it. */
void output_close(struct output *o);
/* The same without writing anything more. */
void output_discard(struct output *o);
struct rows_sink output_sink(struct output *o);
/* Has anything been written? The first MiB is held back, so that a statement that fails early leaves nothing. */
bool output_written(const struct output *o);
/* Bytes so far, also those that are held back. A table's first 1,000 rows are written when there are more, or at the end. */
uint64_t output_size(const struct output *o);

#endif
