/* functions.h: functions that SQL does not have, as they look at one row after another and remember what they saw:
 * RANDOM_CUT_FOREST and HOTSPOTS of Kinesis Data Analytics. Pure; one thread. */
#ifndef SLUICE_QUERY_FUNCTIONS_H
#define SLUICE_QUERY_FUNCTIONS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "proto/util/err.h"

struct row_function {
    enum row_function_kind { ROW_FOREST, ROW_FOREST_EXPLAINED, ROW_HOTSPOTS } kind;
    double options[8]; /* in the order of AWS's parameters */
    size_t *inputs;    /* columns of the row that are looked at: numbers */
    size_t n_inputs;
    const char *const *names; /* of inputs, for explanations; NULL: they have numbers */
};
/* The function that SQL calls `name`, with the n numbers that stand behind its stream; others get AWS's defaults. False:
 * `why` says that there is none, or what is wrong with a number. Inputs are left to the caller. */
bool row_function_named(struct row_function *f, const char *name, const double *given, size_t n,
                        char why[ERR_MAX]);
/* False: `why` says how many inputs it takes. */
bool row_function_fits(const struct row_function *f, char why[ERR_MAX]);
/* What it adds to each row: "ANOMALY_SCORE" DOUBLE, "ANOMALY_EXPLANATION" VARCHAR, "HOTSPOTS_RESULT" VARCHAR. */
size_t row_function_columns(const struct row_function *f, const char *const **names,
                            const char *const **types);

struct row_state;
/* saved: what row_state_save() gave, by any version since the first; NULL: nothing was seen. NULL: that is damaged. */
struct row_state *row_state_open(const struct row_function *f, const void *saved, size_t len);
/* The same rows give the same answers. v: of `inputs`; NAN: there is no value. out: of the columns, until the next call. */
struct row_answer {
    double number;
    const char *text; /* NULL: it is a number */
};
void row_state_next(struct row_state *s, const double *v, struct row_answer *out);
void *row_state_save(const struct row_state *s, size_t *len); /* to be freed */
void row_state_close(struct row_state *s);

#endif
