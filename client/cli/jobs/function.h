/* function.h: what the commands about functions share. */
#ifndef SLUICE_CLI_FUNCTION_H
#define SLUICE_CLI_FUNCTION_H

#include "client/cli/jobs/job.h"
#include "proto/function.h"

/* function_code.c: the archive that a function runs. */
struct cli_archive {
    uint8_t *data; /* malloc'ed; NULL: the command line names none */
    size_t size;
};
/* Reads --zip FILE, or packs --folder DIR. False: said on stderr, end with CLI_FAILED. */
bool cli_archive_read(struct cli *c, struct cli_archive *out);
/* Puts the archive into the function's hidden stream, and describes it in *code, which points into
 * `hash`. The function keeps its code until cli_archive_activate(). Both return the exit status. */
int cli_archive_store(struct cli *c, const char *function, const struct cli_archive *a,
                      uint8_t hash[FUNCTION_HASH], Sluice__FunctionCode *code);
int cli_archive_activate(struct cli *c, Sluice__FunctionCode *code);
/* The function has it already. */
bool cli_archive_same(const struct cli_archive *a, const Sluice__FunctionCode *code);

#endif
