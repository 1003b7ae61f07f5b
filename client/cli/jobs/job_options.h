/* job_options.h: the command line's use of the descriptors of jobs and connections (proto/jobs). */
#ifndef SLUICE_CLI_JOB_OPTIONS_H
#define SLUICE_CLI_JOB_OPTIONS_H

#include "client/cli/cli.h"
#include "proto/jobs/descriptor.h"

/* ---- job_options.c: settings from a command line, and their display ---- */

/* Both store the command's options in a message that owns its contents. Settings that are not
 * given keep their values. They return false after printing an error. */
bool cli_job_apply_options(struct cli *c, Sluice__JobInfo *job, bool creating);
bool cli_connection_apply_options(struct cli *c, Sluice__Connection *connection, bool creating);

/* Returns an empty job, to be freed with cli_free(). */
Sluice__JobInfo *cli_job_new(Sluice__JobKind kind);
/* Like cli_job_apply_options(), and validates the result. */
bool cli_job_read_options(struct cli *c, Sluice__JobInfo *job, bool creating);
/* Sends the settings of `job` as an update of job->version. Returns the exit status. */
int cli_job_send_update(struct cli *c, Sluice__JobInfo *job, const char *done);
/* The commands `create` and `update` of a kind that needs nothing but its options. */
int cli_job_create(struct cli *c);
int cli_job_update(struct cli *c);

/* Prints a line for each option that is set or has a default. */
void cli_job_print_settings(const Sluice__JobInfo *job);
/* Adds the options that have a JSON key to `out`, and all that are set as "options". */
void cli_job_add_settings_json(json_t *out, const Sluice__JobInfo *job);

/* ---- job_dry_run.c: shows an update instead of sending it ---- */

/* clang-format off */
#define CLI_JOB_DRY_RUN_OPTION {"dry-run", NULL, "show what would change, and change nothing"}
/* clang-format on */

/* Returns a JSON array with an entry for each option whose value differs. */
json_t *cli_job_list_changes(const Sluice__JobInfo *stored, const Sluice__JobInfo *next);
/* Appends such an entry. A value is NULL if it is not set. */
void cli_job_add_change(json_t *changes, const char *option, const char *from, const char *to);
/* Prints the changes. `more` is NULL, or has further members for JSON output. Takes ownership of
 * both, and returns the exit status. */
int cli_job_print_dry_run(struct cli *c, const Sluice__JobInfo *stored, json_t *changes,
                          json_t *more);

/* ---- job_help.c: the flags of the commands, and their documentation ---- */

/* Fills in the options of the commands `create` and `update`. Call it once, before parsing. */
void cli_job_define_options(void);
/* Returns true if the command's options come from a descriptor. */
bool cli_job_has_descriptor(const struct cli_command *k);
/* Prints the tables of job-options.md in Markdown. */
void cli_job_print_reference(void);
/* Prints an option's values for cli_help_complete(). Returns false if no descriptor has it. */
bool cli_job_offer_values(const struct cli_command *k, const char *name);

#endif
