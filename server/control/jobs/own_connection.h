/* A delivery's own connection, "firehose.NAME".
 *
 * Firehose's API gives the address and secret of an HTTP endpoint or a Redshift cluster with the
 * delivery itself (JobChange.connection). The controller's leader validates both, and only then
 * proposes the connection's entry and the job's, in that order and in the same turn. If leadership
 * is lost in between, the outcome is unknown, and a retry completes the change.
 *
 * A connection that another job uses is never changed or deleted this way. */
#ifndef SLUICE_OWN_CONNECTION_H
#define SLUICE_OWN_CONNECTION_H

#include "proto/util/err.h"
#include "server/control/jobs/jobs_impl.h"
#include "server/control/jobs/own_connection_name.h"

/* A prepared change of a delivery's own connection. Must be zeroed before use. */
struct own_connection {
    char name[JOB_NAME_MAX + 1];
    bool changed; /* `entry` is to be proposed */
    struct controller_entry entry;
    struct access_object object; /* the connection as `entry` will store it */
    uint8_t *body;               /* malloc'ed body of `entry`; the caller frees it */
};

/* Chooses the name for m->connection and prepares its entry. `before` is the delivery that m
 * updates, or NULL. Returns 0, or an error with a reason in `err`. */
int own_connection_prepare(struct call *call, const Sluice__JobChange *m,
                           const Sluice__JobInfo *before, struct own_connection *out,
                           char err[ERR_MAX]);
/* Proposes the prepared entry, if the state has capacity for both it and `job`. Returns 0 or the
 * reason why nothing was proposed. */
int own_connection_propose(struct controller *c, struct own_connection *own,
                           const struct controller_entry *job);
/* Proposes to delete the own connection of the job that `job` changes, if the job is deleted or
 * stops using it. To be called right after `job` was proposed. */
void own_connection_release(struct controller *c, const struct controller_entry *job);

#endif
