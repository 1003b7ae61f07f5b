/* job_role.h: decides whose permissions a stored job has. Pure; on any lane.
 *
 * A job has the permissions of the role that was bound when it was last created or updated, and
 * otherwise those of its owner. A mapping with a role follows its function's current role. */
#ifndef SLUICE_ACCESS_JOB_ROLE_H
#define SLUICE_ACCESS_JOB_ROLE_H

#include "proto/job.h"
#include "server/access/rights.h"
#include "server/access/role.h"

/* How trust policies and the conditions of iam:PassRole see a job. */
struct job_principal {
    char service[48], arn[IAM_ARN_SIZE];
    char channel_arn[IAM_ARN_SIZE]; /* empty unless the job is a channel of the Kinesis API */
};
void job_principal_init(struct job_principal *p, const char *region, const char *account,
                        const Sluice__JobInfo *job, const char *name);
/* Returns false and fills `err` unless the role trusts the job's service. */
bool job_role_check_trust(const struct rights *r, const char *account, const Sluice__RoleInfo *role,
                          const struct job_principal *p, char err[ERR_MAX]);

static inline bool job_has_role(const Sluice__JobInfo *job)
{
    return job->owner != NULL && job->owner->bound_role != 0;
}
/* Returns true if an authenticated user stored the job. A deleted one is a CALLER_NOBODY. */
static inline bool job_has_owner(const Sluice__JobInfo *job)
{
    return job->owner != NULL &&
           (job->owner->kind == CALLER_USER || job->owner->kind == CALLER_NOBODY);
}
/* These return who last updated and who created a job, whose `owner` must be set. */
Sluice__Person job_get_updater(const Sluice__JobInfo *job);
Sluice__Person job_get_creator(const Sluice__JobInfo *job);
/* Returns the job's bound role, or NULL if it has none or the role was deleted. */
const Sluice__RoleInfo *job_role_find(const struct access *a, const char *account,
                                      const Sluice__JobInfo *job);
/* Returns the role that the job names although it would run as its owner, or NULL. With
 * authentication, such a job is refused, and a stored one stops at FEATURE_LEVEL_SAFE_DEFAULTS. */
const char *job_role_find_unbound(const struct cluster_map *map, const char *account,
                                  const Sluice__JobInfo *job);
/* Fills `err` and returns true if the stored job has stopped for that reason. */
bool job_role_is_unbound(const struct cluster_map *map, const char *account,
                         const Sluice__JobInfo *job, char err[ERR_MAX]);
/* Returns a mapping's function, which the caller frees. Returns NULL if there is none. */
Sluice__JobInfo *job_role_read_function(const struct cluster_map *map, const char *account,
                                        const Sluice__JobInfo *mapping);

/* Returns true if a mapping whose function has lost its role may run as the mapping's owner. That
 * user must have made the function's last update, or another user could raise its permissions. */
bool job_role_may_fall_back(const Sluice__JobInfo *mapping, const Sluice__JobInfo *function);

/* Gives *caller the identity with which the stored job `o`, decoded as `job`, acts. Returns false
 * and fills `err` if that user or role cannot be used. */
bool job_role_resolve(const struct rights *r, const struct access_object *o,
                      const Sluice__JobInfo *job, struct caller *caller, char err[ERR_MAX]);
/* Gives *caller the identity of the job's owner. Returns false if it is deleted or disabled. */
bool job_role_resolve_owner(const struct access *a, const Sluice__JobInfo *job,
                            struct caller *caller);
/* Switches a caller that acts for a job to the job's output role, if it has one and `action` is an
 * output. Returns false and fills `err` if that role cannot be used. */
bool job_role_select(const struct rights *r, const char *action, struct caller *caller,
                     char err[ERR_MAX]);

#endif
