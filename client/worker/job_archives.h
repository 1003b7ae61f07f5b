/* job_archives.h: frees unused uploads between the archives of a function or layer. */
#ifndef SLUICE_WORKER_JOB_ARCHIVES_H
#define SLUICE_WORKER_JOB_ARCHIVES_H

#include "client/worker/job.h"
#include "proto/jobs/archives.h"

/* Copies the oldest archives to the end of the hidden stream, if that lets a later trim free enough
 * space and no other worker is doing so. Blocks. Failures are logged, and retried by a later
 * call. */
void job_archives_move(struct job *j, const struct archive_list *stored);

/* A layer's job has no work other than this housekeeping. */
extern const struct job_kind job_layer;

#endif
