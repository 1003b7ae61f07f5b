/* query.h: converts the options of `sluice query` into a query's settings. */
#ifndef SLUICE_CLI_QUERY_H
#define SLUICE_CLI_QUERY_H

#include "client/cli/jobs/job.h"

/* Applies the command line's options to q and leaves the other settings unchanged. Sets *planned if
 * the SQL text or its inputs changed, so that it must be planned again. Prints an error and returns
 * false on failure; the caller then exits with CLI_USAGE. */
bool query_options_read(struct cli *c, Sluice__JobInfo *job, bool creating, bool *planned);
/* Plans the query's SQL to fill in its input streams with their columns, and the partition count if
 * it has none. Sets *out to the completed message, which the caller frees. Returns the exit
 * status. */
int query_complete(struct cli *c, const Sluice__Query *q, Sluice__Query **out);
/* Applies the command line to the stored query, or only shows the effect if it has --dry-run.
 * Returns the exit status. */
int query_update(struct cli *c, const Sluice__JobInfo *stored);
/* Restarts the paused query named on the command line from `start`. Returns the exit status. */
int query_resume_from(struct cli *c, Sluice__Position *start);
/* Call this first. If the state cannot be rebuilt, the user must accept its loss. */
int query_resume_confirm(struct cli *c);

/* Sends a change of a query, as cli_job_change_with_json() does. If the planner has set
 * job->query->table, also creates or updates that table. In an update, job->table must be that of
 * the stored job. Returns the exit status. */
int query_save(struct cli *c, Sluice__JobChange *m, Sluice__JobInfo *job, json_t *more);

#endif
