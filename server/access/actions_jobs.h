/* actions_jobs.h: the policy actions that requests about jobs and connections require (see
 * actions.h). Each function fills in a->subject and `all`, and returns the number of entries in
 * `all`. */
#ifndef SLUICE_ACCESS_ACTIONS_JOBS_H
#define SLUICE_ACCESS_ACTIONS_JOBS_H

#include "server/access/actions.h"

unsigned actions_job_change(struct actions *a, const struct action_choice **all);
unsigned actions_job_list(struct actions *a, const struct action_choice **all);
unsigned actions_job_status(struct actions *a, const struct action_choice **all);
unsigned actions_job_task(struct actions *a, const struct action_choice **all);
unsigned actions_job_metrics(struct actions *a, const struct action_choice **all);
unsigned actions_connection_change(struct actions *a, const struct action_choice **all);
unsigned actions_connection_list(struct actions *a, const struct action_choice **all);
unsigned actions_connection_test(struct actions *a, const struct action_choice **all);
unsigned actions_invoke(struct actions *a, const struct action_choice **all);
/* for the work requests that workers send */
unsigned actions_work(const struct action_choice **all);
unsigned actions_statement(struct actions *a, const struct action_choice **all);

/* Returns the actions, any of which permits reading a job of that kind with all its settings. */
struct action_choice actions_describe_job(int kind);

#endif
