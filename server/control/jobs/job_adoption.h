/* job_adoption.h: finds an owner for the jobs that were stored while authentication was off.
 *
 * Such a job had full access, as did its author, so an administrator's permissions add nothing.
 * Other accounts have no administrator; their jobs are stuck until a user updates them. */
#ifndef SLUICE_CONTROL_JOB_ADOPTION_H
#define SLUICE_CONTROL_JOB_ADOPTION_H

#include "server/control/jobs/jobs.h"

/* Turns `job`, which is `o` decoded, into its next version with an administrator as the owner.
 * Returns false, and changes nothing, if it needs no owner or cannot get one now. */
bool job_adopt(struct controller *c, const struct access_object *o, Sluice__JobInfo *job);

#endif
