/* job_credentials.h: what a function's code needs to call the cluster's AWS endpoint.
 *
 * The values arrive with the job's task, before job_kind.start(), and the worker renews them in the
 * background. All functions are thread-safe, and none waits for the network. */
#ifndef SLUICE_WORKER_JOB_CREDENTIALS_H
#define SLUICE_WORKER_JOB_CREDENTIALS_H

#include <stdbool.h>

#include "sluice.pb-c.h"

struct job;

/* Credentials last six hours, and are replaced this often while the cluster is reachable. */
enum { JOB_CREDENTIALS_RENEW_MS = 30 * 60000 };

/* Returns a copy of the current values, never NULL. `credentials` is NULL if the function has no
 * role. The setting aws-endpoint replaces `endpoints`. */
Sluice__FunctionAccess *job_credentials_get(struct job *j);
/* Wipes and frees a copy. */
void job_credentials_free(Sluice__FunctionAccess *access);
/* Returns the path of the PEM file that verifies the endpoints, or "" if there is none. */
const char *job_credentials_get_ca_file(const struct job *j);

/* Replaces the values. NULL erases them. */
void job_credentials_set(struct job *j, const Sluice__FunctionAccess *access);

#endif
