/* actions_jobs.h: what requests about jobs and connections need (actions.h). Each fills in the subject
 * and `all`, and returns how many. */
#ifndef SLUICE_ACCESS_ACTIONS_JOBS_H
#define SLUICE_ACCESS_ACTIONS_JOBS_H

#include "server/access/actions.h"

unsigned actions_job_change(struct actions *a, const struct action_choice **all);
unsigned actions_job_list(struct actions *a, const struct action_choice **all);
unsigned actions_job_status(struct actions *a, const struct action_choice **all);
unsigned actions_job_task(struct actions *a, const struct action_choice **all);
unsigned actions_connection_change(struct actions *a, const struct action_choice **all);
unsigned actions_connection_list(struct actions *a, const struct action_choice **all);
unsigned actions_invoke(struct actions *a, const struct action_choice **all);
unsigned actions_work(const struct action_choice **all); /* what workers ask for */
unsigned actions_statement(struct actions *a, const struct action_choice **all);

/* Returns the actions, any of which permits reading a job of that kind with all its settings. */
struct action_choice actions_describe_job(int kind);

#endif
