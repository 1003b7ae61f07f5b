/* Clients for a worker's jobs that share their connections. Not installed.
 *
 * Each request names its job, and the node authorizes the job's owner. A job's client supports
 * calls, fetches, producers, subscriptions, consumers and transformations, but not readers. */
#ifndef SLUICE_CLIENT_JOB_CLIENT_H
#define SLUICE_CLIENT_JOB_CLIENT_H

#include "client/sluice.h"

/* Like sluice_client_open(), for a client that only provides connections. It does not use nodes
 * that lack Hello.jobs. Close it after all of its jobs' clients. */
int client_open_shared(struct env *env, const struct sluice_client_options *options,
                       struct sluice_client **out);
/* Returns a client on the loop of `shared` for the job "KIND/NAME". The job exists in the cluster
 * map of version `map_version`. Close it with sluice_client_close(). */
struct sluice_client *client_open_for_job(struct sluice_client *shared, const char *account,
                                          const char *job, uint64_t map_version);

#endif
