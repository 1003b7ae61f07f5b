/* call_jobs.h: jobs in the lane's map, for the services that are about them: server/aws/firehose and
 * server/aws/lambda. What is found lies in an arena, as a whole. */
#ifndef SLUICE_KINESIS_CALL_JOBS_H
#define SLUICE_KINESIS_CALL_JOBS_H

#include "proto/job.h"
#include "server/application/job_rules.h"
#include "server/aws/endpoint/call.h"

/* NULL: it cannot be read, or the arena is full. */
const Sluice__JobInfo *call_job_read(struct arena *arena, const struct access_object *o);
/* Of c->account, in the call's arena. NULL: there is none in this map; nothing is answered. */
const Sluice__JobInfo *call_job(struct call *c, Sluice__JobKind kind, struct aws_text name);
/* The account's next object of a job of this kind, from *at on, which then is behind it; NULL: there are no more. Begin at
 * call_jobs_from(). */
const struct access_object *call_jobs_next(const struct call *c, Sluice__JobKind kind,
                                           unsigned *at);
unsigned call_jobs_from(const struct call *c, Sluice__JobKind kind, const char *name);
/* Requests the statuses of `n` jobs of one kind for the call's user, and passes them to `done` in
 * the same order. `done` does not run if the peer has disconnected or the call has failed. */
void call_job_statuses(struct call *c, const Sluice__JobInfo *const *jobs, size_t n,
                       void (*done)(struct call *c, Sluice__JobStatus *const *statuses));
/* Puts kind, name and account into a change's job. */
void call_job_init(const struct call *c, Sluice__JobInfo *job, Sluice__JobKind kind,
                   const char *name);

/* Ends a writer of the caller's: its text in the arena, to be kept with a job. False: answered with this error, the text is
 * longer than the writer's limit. */
bool call_written(struct call *c, struct aws_writer *w, enum aws_error too_long,
                  ProtobufCBinaryData *out);

#endif
