/* job_binding.h: binds roles to jobs, and gives functions their credentials.
 * server/access/job_role.h applies the stored binding to each request. */
#ifndef SLUICE_CONTROL_JOB_BINDING_H
#define SLUICE_CONTROL_JOB_BINDING_H

#include "server/access/job_role.h"
#include "server/access/session_token.h"
#include "server/control/jobs/jobs_impl.h"

/* Storage for the parts of a job that job_binding_apply() sets. */
struct job_binding {
    Sluice__Caller owner;
    Sluice__RoleSession session;
    Sluice__Person person, creator;
    char role[IAM_ARN_SIZE], output_role[IAM_ARN_SIZE];
};

/* Returns true if the job names a role that must exist, which a plain name does. */
bool job_binding_requires_role(const Sluice__JobInfo *job);
/* Returns a malloc'ed message if the job's role was deleted or removed, otherwise NULL. */
char *job_binding_get_error(const struct cluster_map *map, const Sluice__JobInfo *job);
/* Returns 0 if the caller, or the job for which it acts, may call the job's function. */
int job_binding_authorize_call(const struct call *call, const char *account,
                               const Sluice__JobInfo *job, char err[ERR_MAX]);
/* Makes the caller the owner of a created or updated job, and binds the roles that it names.
 * `before` is the stored job, or NULL. Returns 0, or an error with a message in `err`. */
int job_binding_apply(const struct call *call, const Sluice__JobChange *m,
                      const Sluice__JobInfo *before, Sluice__JobInfo *next,
                      struct job_binding *storage, char err[ERR_MAX]);
/* Returns 0 if the caller may pass the stored job's role, or if it has none. */
int job_binding_check_role(const struct call *call, const Sluice__JobInfo *job, char err[ERR_MAX]);
/* Returns true if the call is a worker's request for the task of a job with a role. */
static inline bool job_binding_acts(const struct call *call, const Sluice__JobInfo *job)
{
    return call->kind == FRAME_JOB_TASK && caller_is_role(&call->caller) && job_has_role(job);
}
/* Fills in the owner of such a job. Returns false if the owner is deleted or disabled. */
bool job_binding_find_owner(const struct call *call, const Sluice__JobInfo *job,
                            struct caller *owner);

struct function_access {
    Sluice__FunctionAccess message;
    struct session_credentials credentials;
};
/* Fills in a function's endpoints, and its credentials if it has a role. Returns 0 or
 * KEY_UNAVAILABLE. The caller closes `out` in either case. */
int function_access_open(const struct call *call, const Sluice__JobInfo *job,
                         struct function_access *out);
void function_access_close(struct function_access *a);

#endif
