/* function.h: declarations shared by the `sluice function` commands. */
#ifndef SLUICE_CLI_FUNCTION_H
#define SLUICE_CLI_FUNCTION_H

#include "client/cli/jobs/job.h"
#include "proto/function.h"

/* A function's code as a zip archive in memory (function_code.c). */
struct cli_archive {
    uint8_t *data; /* malloc'ed; NULL if the command line specifies no code */
    size_t size;
};
/* Reads --zip FILE, or zips --folder DIR. Prints an error and returns false on failure; the caller
 * then exits with CLI_FAILED. */
bool cli_archive_read(struct cli *c, struct cli_archive *out);
/* Uploads the archive to the function's hidden stream, and describes it in *code, which points into
 * `hash`. The function keeps its old code until cli_archive_activate(). Both return the exit
 * status. */
int cli_archive_store(struct cli *c, const char *function, const struct cli_archive *a,
                      uint8_t hash[FUNCTION_HASH], Sluice__FunctionCode *code);
int cli_archive_activate(struct cli *c, Sluice__FunctionCode *code);
/* Returns true if the archive's SHA-256 equals that of `code`, the function's current code. */
bool cli_archive_same(const struct cli_archive *a, const Sluice__FunctionCode *code);

#endif
