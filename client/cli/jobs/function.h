/* function.h: declarations shared by the `sluice function` commands. */
#ifndef SLUICE_CLI_FUNCTION_H
#define SLUICE_CLI_FUNCTION_H

#include "client/cli/jobs/job.h"
#include "proto/function.h"

/* A function's code as a zip archive in memory (function_code.c). */
struct cli_archive {
    uint8_t *data; /* malloc'ed; NULL if the command line specifies no code */
    size_t size;
    uint64_t unpacked_size;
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
/* Returns true if the cluster no longer has all of the function's archive, as after a recovery. */
bool cli_archive_is_lost(const struct cli *c, const char *function,
                         const Sluice__FunctionCode *code);
/* Polls until the hidden streams of the function or layer exist. Returns the exit status. */
int cli_archive_wait_ready(struct cli *c, Sluice__JobKind kind);

/* ---- versions of functions and layers (function_releases.c) ---- */

/* Sends PUBLISH for the name on the command line, and prints NAME:VERSION. Returns the exit
 * status. */
int cli_publish(struct cli *c, Sluice__JobChange *m, Sluice__JobInfo *job);

/* Returns a table that has only the titles for a list of versions. */
struct cli_table cli_make_version_table(void);
struct cli_version_row {
    const char *name;
    uint64_t number;
    const Sluice__FunctionCode *code;
    uint64_t time_ms;
    const char *description;
};
/* Appends the version to such a table, and to a JSON array. */
void cli_add_version_row(struct cli_table *t, json_t *all, const struct cli_version_row *row);

extern const struct cli_command cli_function_version_publish, cli_function_version_list,
    cli_function_version_delete, cli_function_alias_create, cli_function_alias_update,
    cli_function_alias_list, cli_function_alias_delete, cli_function_permission_add,
    cli_function_permission_list, cli_function_permission_remove, cli_function_layer_publish,
    cli_function_layer_list, cli_function_layer_delete;

#endif
