/* shell.h: the SQL shell. Runs statements and backslash commands from a string, a file or the
 * terminal. */
#ifndef SLUICE_QUERY_SHELL_H
#define SLUICE_QUERY_SHELL_H

#include "client/query/shell/session.h"

struct shell {
    struct sql_session session;
    FILE *out;
    /* Parquet file for the result of a single SELECT; NULL to print to `out` */
    const char *parquet;
    bool parquet_is_temporary; /* DuckDB needs no temporary file of its own */
    bool has_parquet_result;
    bool follow, timing, quit;
};

/* Runs the statements and commands in `text`, up to the first failure. Returns an exit status.
 * Errors are printed to standard error. */
int shell_run(struct shell *s, const char *text);
/* Runs the statements and commands in a file. Returns an exit status. */
int shell_run_file(struct shell *s, const char *path);
/* Runs statements from standard input, with line editing and history on a terminal. Returns an exit
 * status. */
int shell_interactive(struct shell *s);

#endif
