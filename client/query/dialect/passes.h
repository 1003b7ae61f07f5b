/* passes.h: the passes of the translation, in their order, and the helpers that they share. */
#ifndef SLUICE_QUERY_DIALECT_PASSES_H
#define SLUICE_QUERY_DIALECT_PASSES_H

#include "client/query/dialect/editor.h"

#define DIALECT_ARRIVAL_TIME "approximate_arrival_time"
#define DIALECT_RECORD_TIME "record_timestamp"

/* CREATE VIEW, statement sets and EMIT, and the hints for unsupported statements and clauses. */
void dialect_rewrite_statements(struct editor *e);
/* JOIN ... WITHIN and FOR SYSTEM_TIME AS OF. */
void dialect_rewrite_joins(struct editor *e);
/* Flink's windows in FROM: TABLE(TUMBLE(TABLE t, DESCRIPTOR(ts), ...)). */
void dialect_rewrite_table_windows(struct editor *e);
/* Flink's GROUP BY TUMBLE(ts, ...) and ksqlDB's WINDOW TUMBLING (...). */
void dialect_rewrite_group_windows(struct editor *e);
/* ROWTIME and PROCTIME. */
void dialect_rewrite_time_columns(struct editor *e);
/* Functions that DuckDB has under another name. */
void dialect_rewrite_functions(struct editor *e);
/* Returns `sql` with $1 replaced by the first argument, and @1 by the same as a date pattern. */
const char *dialect_expand(struct editor *e, const char *sql, const struct token_range *arguments);

/* ---- times.c ---- */

/* Returns true if the expression is known to be the time at which a row is processed. */
bool dialect_is_arrival_time(struct editor *e, struct token_range time);
/* Returns ", time := <expression>" for a window, or "" if the expression is the arrival time. */
const char *dialect_time_option(struct editor *e, struct token_range time);
/* Reads ksqlDB's "10 SECONDS" at *i and advances *i. Returns it as an INTERVAL, or NULL if there is
 * none. */
const char *dialect_read_duration(struct editor *e, size_t *i);
/* Replaces the uses of a virtual column within a SELECT with an expression. Does nothing if a real
 * column has that name. */
void dialect_replace_column(struct editor *e, struct token_range select, const char *name,
                            const char *expression);
/* Converts the literal at `pattern` from Java's DateTimeFormatter to strftime(). Returns the new
 * literal, or records an error and returns NULL. */
const char *dialect_convert_pattern(struct editor *e, struct token_range pattern);
/* Returns true if that conversion exists, and has Java's meaning for parsing or for formatting. */
bool dialect_pattern_converts(struct editor *e, struct token_range pattern, bool parses);
/* Returns the options with which a window over the FROM item at token i has ksqlDB's time, or "".
 * `grace` is an INTERVAL, or NULL for the default. */
const char *dialect_record_time_options(struct editor *e, size_t i, const char *grace);

/* ---- time_calls.c ---- */

/* Rewrites the call at token i if it needs time_functions.h. Returns false for other calls. */
bool dialect_rewrite_time_call(struct editor *e, size_t i);

/* ---- record_time.c ---- */

/* Gives the FROM item at token i the column DIALECT_RECORD_TIME. Returns false if its rows do not
 * come from single records, and in revision 0. */
bool dialect_carry_record_time(struct editor *e, size_t i);

#endif
