/* job_status.h: the status of jobs: state, reason, lag and counts.
 *
 * This is the only place that decides whether a job runs. The native request JOB_STATUS, the
 * console, the AWS fronts and the metric sluice_job_stuck all display its result.
 * job_rules.h has the rules, and job_gather.h finds the leaders that know the leases. */
#ifndef SLUICE_APPLICATION_JOB_STATUS_H
#define SLUICE_APPLICATION_JOB_STATUS_H

#include "server/application/job_rules.h"

struct application_stats;
struct caller;
struct lane;

/* `code` is 0 or SLUICE_E_BUSY, in which case the progress of every job is unknown.
 * The reply has one status for each name, and is valid during the callback. */
typedef void (*job_status_done)(void *arg, int code, const Sluice__JobStatusReply *reply);

/* Validates a query that came from a client. Returns 0, or an error code and sets *err. */
int job_status_validate(const struct lane *l, const Sluice__JobStatusQuery *query,
                        const char **err);

/* Computes the statuses for a valid query whose account is set. The caller must be authorized to
 * list the jobs or to describe them; for a job that the caller may not describe, the status has
 * only what a list of jobs shows. `done` runs once, on this lane, in a later turn. */
void job_status_request(struct lane *l, const struct caller *caller,
                        const Sluice__JobStatusQuery *query, job_status_done done, void *arg);

/* Turns the progress of the jobs among `stats` into their status, for metrics. Runs on lane 0. */
void job_status_complete_stats(const struct lane *zero, struct application_stats *stats, size_t n);

#endif
