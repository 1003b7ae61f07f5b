/* shell.h: texts with statements and the shell's own commands, typed or from a file. */
#ifndef SLUICE_QUERY_SHELL_H
#define SLUICE_QUERY_SHELL_H

#include "client/query/shell/session.h"

struct shell {
    struct session session;
    FILE *out;
    const char *parquet; /* the file for the one SELECT; NULL: rows go to `out` */
    bool follow, timing, leave;
};

/* Runs all statements of a text. Returns an exit status; the reason is on the standard error. */
int shell_run(struct shell *s, const char *text);
/* The same for a file. */
int shell_run_file(struct shell *s, const char *path);
/* From the standard input, with editing and history on a terminal. */
int shell_interactive(struct shell *s);

#endif
