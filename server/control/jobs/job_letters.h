/* job_letters.h: the controller's part in a query's automatic dead-letter stream.
 *
 * Most queries never have a failure, so the stream is created when a worker requests it. It is
 * deleted with the query (reconciler_jobs.c). */
#ifndef SLUICE_CONTROL_JOB_LETTERS_H
#define SLUICE_CONTROL_JOB_LETTERS_H

#include "server/control/controller_impl.h"

enum { JOB_FORMER_INPUTS_MAX = 32 };

/* Returns true if the request is that of a query for the creation of its own stream. */
bool job_letters_are_requested(const struct call *call, const void *message);
/* Handles that request on the leader. It ends with SLUICE_E_EXISTS once the stream is usable. */
void job_letters_create(struct call *call, const Sluice__StreamCreate *m);

/* Sets the fields of a created or updated job that depend on its history. `before` is NULL for a
 * creation. next->former_inputs then is `storage`, whose strings point into `before`. */
void job_letters_carry_over(const struct cluster_map *map, const Sluice__JobInfo *before,
                            Sluice__JobInfo *next, char *storage[JOB_FORMER_INPUTS_MAX]);
/* Returns the job after the change ACKNOWLEDGE. */
Sluice__JobInfo job_letters_acknowledge(struct controller *c, Sluice__JobInfo job,
                                        const Sluice__JobInfo *request);

#endif
