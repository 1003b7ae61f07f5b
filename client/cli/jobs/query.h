/* query.h: options of `sluice query` as settings. */
#ifndef SLUICE_CLI_QUERY_H
#define SLUICE_CLI_QUERY_H

#include "client/cli/jobs/job.h"

/* Sets what the command line has, and leaves the rest. *planned: the text, or what it reads, is another one. False: said on
 * stderr, end with CLI_USAGE. */
bool query_options_read(struct cli *c, Sluice__JobInfo *job, bool creating, bool *planned);
/* What the text means: its streams with their columns, and how many partitions it needs if it has none. The exit status;
 * *out as a message to be freed. */
int query_complete(struct cli *c, const Sluice__Query *q, Sluice__Query **out);
/* Lets the paused query that the command line names begin anew from there. The exit status. */
int query_resume_from(struct cli *c, Sluice__Position *start);

#endif
