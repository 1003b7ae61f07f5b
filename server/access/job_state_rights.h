/* job_state_rights.h: authorizes requests for a job's internal streams as actions on the job.
 * Pure; on any lane. */
#ifndef SLUICE_ACCESS_JOB_STATE_RIGHTS_H
#define SLUICE_ACCESS_JOB_STATE_RIGHTS_H

#include "proto/internal_stream.h"
#include "server/access/rights.h"

struct job_state_question {
    const struct caller *caller;
    const struct action_choice *choice; /* what a plain stream or application would need */
    const struct internal_kind *kind;
    const char *account, *job, *arn; /* of the owner, which need not exist */
};

/* Returns 0, or DENIED after filling in *asked and `err`. *lasting is as for access_allows(). */
int job_state_rights_check(const struct rights *r, const struct job_state_question *q,
                           bool *lasting, struct rights_asked *asked, char err[ERR_MAX]);

/* Returns DENIED if the caller is explicitly denied reading one of the job's source streams. */
int job_state_rights_deny_sources(const struct rights *r, const struct caller *caller,
                                  const char *account, const Sluice__JobInfo *job,
                                  char err[ERR_MAX]);

#endif
