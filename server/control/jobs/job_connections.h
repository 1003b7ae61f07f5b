/* The connections of a job: which ones it uses, and whether its owner may use them.
 *
 * Both are decided when a job is created or updated, and again whenever a worker fetches its task.
 * A worker fetches the task again within seconds of any change to users, policies or
 * connections. */
#ifndef SLUICE_JOB_CONNECTIONS_H
#define SLUICE_JOB_CONNECTIONS_H

#include "proto/util/err.h"
#include "server/control/jobs/jobs_impl.h"

/* v[i] is the connection for entry i of job_needs(). */
struct job_connections {
    Sluice__Connection *v[JOB_NEEDS_MAX];
    size_t n;
};

struct job_connections_options {
    const char *account;
    const struct access_object *pending; /* a connection about to be stored; may be NULL */
    struct keyring *keyring;             /* decrypts the secrets; NULL omits them */
};

/* Looks up the job's connections and authorizes the caller, who is or becomes the job's owner.
 * Returns 0, or NOT_FOUND, DENIED or a key error with a reason in `err`. `out` must be freed in
 * either case. */
int job_connections_open(const struct call *call, Sluice__JobInfo *job,
                         const struct job_connections_options *o, struct job_connections *out,
                         char err[ERR_MAX]);
/* For a job with a role, records in job->owner->grants what would otherwise end when a user leaves:
 * the unnamed connections that `owner` may use, and that the author of a Redshift connection may
 * read the staging secret. `owner` is NULL if they have left. The grants are allocated like an
 * unpacked message. Returns true if it has added any. */
bool job_connections_grant(const struct rights *r, const struct caller *owner, const char *account,
                           Sluice__JobInfo *job);
/* Wipes the secrets and frees the connections. */
void job_connections_free(struct job_connections *c);

/* Returns false if a worker of this level would ignore how the connection of the job's destination
 * authenticates. It would then send the secret as a password. */
bool job_connections_suit_worker(const struct cluster_map *map, const char *account,
                                 const Sluice__JobInfo *job, uint32_t worker_level);

#endif
