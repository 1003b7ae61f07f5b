/* functions.h: stateful functions that process a stream row by row: RANDOM_CUT_FOREST and HOTSPOTS
 * of Kinesis Data Analytics. They do no I/O and are not thread-safe. */
#ifndef SLUICE_QUERY_FUNCTIONS_H
#define SLUICE_QUERY_FUNCTIONS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "proto/util/err.h"

struct row_function {
    enum row_function_kind { ROW_FOREST, ROW_FOREST_EXPLAINED, ROW_HOTSPOTS } kind;
    double options[8]; /* parameter values, in the order that AWS documents */
    size_t *inputs;    /* indexes of the numeric columns that the function reads */
    size_t n_inputs;
    /* names of the input columns, for explanations; NULL to number them */
    const char *const *names;
};
/* Initializes f as the SQL function `name` with the n numeric arguments that follow its stream
 * argument. Omitted ones get AWS's defaults. The caller sets the inputs. Returns false and fills
 * err if the function is unknown or an argument is invalid. */
bool row_function_init(struct row_function *f, const char *name, const double *given, size_t n,
                       char err[ERR_MAX]);
/* Checks the number of input columns against the function's limits. Returns false and fills err if
 * it is out of range. */
bool row_function_check_inputs(const struct row_function *f, char err[ERR_MAX]);
/* Gets the names and types of the columns that the function adds to each row (ANOMALY_SCORE DOUBLE,
 * ANOMALY_EXPLANATION VARCHAR or HOTSPOTS_RESULT VARCHAR). Returns their number. */
size_t row_function_columns(const struct row_function *f, const char *const **names,
                            const char *const **types);

struct row_state;
/* Creates the function's state, restored from `saved` unless that is NULL. `saved` may come from
 * row_state_save() of any version. Returns NULL if it is corrupt. */
struct row_state *row_state_open(const struct row_function *f, const void *saved, size_t len);
/* The value of one added column. row_state_next() takes one value per input column (NAN for NULL)
 * and fills one result per added column, valid until the next call. The same rows always give the
 * same results. */
struct row_result {
    double number;
    const char *text; /* string value; NULL if the result is `number` */
};
void row_state_next(struct row_state *s, const double *v, struct row_result *out);
/* serializes the state; the caller frees the result */
void *row_state_save(const struct row_state *s, size_t *len);
void row_state_close(struct row_state *s);

#endif
