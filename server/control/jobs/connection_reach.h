/* connection_reach.h: authorizes connections that need no secret, because they use something of
 * the workers: a directory, or the workers' own AWS credentials. */
#ifndef SLUICE_CONTROL_CONNECTION_REACH_H
#define SLUICE_CONTROL_CONNECTION_REACH_H

#include "server/control/jobs/jobs_impl.h"

/* Returns 0 if the caller may store `next` in place of `old`, which is NULL for a new connection.
 * Otherwise returns DENIED and fills `err`. */
int connection_authorize_reach(const struct call *call, const char *account,
                               const Sluice__Connection *old, const Sluice__Connection *next,
                               char err[ERR_MAX]);

#endif
