/* call_jobs.h: looks up jobs in the lane's cluster map, for the AWS services that manage jobs. A
 * returned job is allocated entirely in an arena. */
#ifndef SLUICE_KINESIS_CALL_JOBS_H
#define SLUICE_KINESIS_CALL_JOBS_H

#include "proto/job.h"
#include "server/application/job_rules.h"
#include "server/aws/endpoint/call.h"

/* Unpacks a stored job into `arena`. Returns NULL if it is unreadable or the arena is full. */
const Sluice__JobInfo *call_job_read(struct arena *arena, const struct access_object *o);
/* Returns the job of c->account with this kind and name, allocated in the call's arena. Returns
 * NULL, without failing the call, if the map has no such job. */
const Sluice__JobInfo *call_job(struct call *c, Sluice__JobKind kind, struct aws_text name);
/* Returns the account's next stored job of this kind at position *at and advances *at, or returns
 * NULL at the end. call_jobs_from() gives the first position. */
const struct access_object *call_jobs_next(const struct call *c, Sluice__JobKind kind,
                                           unsigned *at);
unsigned call_jobs_from(const struct call *c, Sluice__JobKind kind, const char *name);
/* Requests the statuses of `n` jobs of one kind for the call's user, and passes them to `done` in
 * the same order. `done` does not run if the peer has disconnected or the call has failed. */
void call_job_statuses(struct call *c, const Sluice__JobInfo *const *jobs, size_t n,
                       void (*done)(struct call *c, Sluice__JobStatus *const *statuses));
/* Initializes the job of a JobChange with kind, name and the call's account. */
void call_job_init(const struct call *c, Sluice__JobInfo *job, Sluice__JobKind kind,
                   const char *name);
/* Like call_job_init(), and returns a request for this change of the job. */
Sluice__JobChange call_job_change(const struct call *c, Sluice__JobChange__Change change,
                                  Sluice__JobInfo *job, Sluice__JobKind kind, const char *name);

/* Returns the exception for the errors that Firehose and Kinesis Analytics report alike. */
enum aws_error call_job_error(int code);

struct job_tag_change {
    Sluice__Tag **add;
    char **remove; /* keys */
    size_t n_add, n_remove;
};
/* Requests a change of the job's tags. Does nothing if `job` is NULL, as after a failed lookup. */
void call_job_change_tags(struct call *c, const Sluice__JobInfo *job,
                          const struct job_tag_change *tags,
                          void (*done)(struct call *c, const struct sluice_result *r));

/* Finishes and frees the writer `w`, and copies its output to the call's arena, for storing with a
 * job. Fails the call with `too_long` and returns false if the output exceeds the writer's
 * limit. */
bool call_finish_writer(struct call *c, struct aws_writer *w, enum aws_error too_long,
                        ProtobufCBinaryData *out);

#endif
