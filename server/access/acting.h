/* acting.h: acting for a job.
 *
 * A worker's connection says in its Hello for which job it works. If the worker's own user may run jobs,
 * the caller becomes the job's owner: each request is decided by the owner's policies, as they are then.
 * Beyond these a job may do everything with its own hidden streams, and nothing of the worker's rights
 * is left. Pure, on any lane. */
#ifndef SLUICE_ACCESS_ACTING_H
#define SLUICE_ACCESS_ACTING_H

#include "proto/util/err.h"
#include "server/access/rights.h"

/* job: "delivery/logs"; account: whose. Changes the caller, who has proved to be the worker, on 0 alone.
 * DENIED: he may not run jobs, or the job's owner is gone or disabled; NOT_FOUND; NOT_READY: this node
 * does not know the job yet. */
int acting_begin(const struct rights *r, struct caller *caller, const char *account,
                 const char *job, char why[ERR_MAX]);
/* Is all of that still so? False: the connection ends, and `why` says so. */
bool acting_still(const struct rights *r, const struct caller *caller, char why[ERR_MAX]);
/* Is this stream the hidden one of the job for which he acts? */
bool acting_owns(const struct caller *caller, const char *account, const char *stream);

#endif
