/* work_impl.h: declarations shared by the files that run tasks dispatched by nodes.
 *
 *   work.c            polls all nodes for tasks, and starts a thread for each task
 *   work_pools.c      the callers' shares of the limits on tasks
 *   work_call.c       function calls
 *   work_statement.c  SQL statements and query checks, each in a sluice-query process
 *   work_probe.c      tests of connections
 *   work_schemas.c    schemas of registries
 *   work_decode.c     decoded records for the console */
#ifndef SLUICE_WORKER_WORK_IMPL_H
#define SLUICE_WORKER_WORK_IMPL_H

#include <sys/queue.h>

#include "client/worker/functions/functions.h"
#include "client/worker/worker.h"
#include "proto/record_formats.h"
#include "proto/util/err.h"
#include "storage/env.h"

/* A task that a node has dispatched to this worker. It runs on its own thread. */
struct work_task {
    struct env_msg finished;
    LIST_ENTRY(work_task) others;
    struct worker *worker;
    struct worker_work *work;
    struct work_link *link;
    pthread_t thread;
    Sluice__Work *m;
    void *payload; /* the task's input, such as a function's event */
    size_t len;
    /* runs the task, blocking, and fills in `done` and the fields after it */
    void (*run)(struct work_task *t);
    atomic_bool cancelled;  /* the caller no longer waits for the result */
    const atomic_bool *cut; /* worker-wide flag: the shutdown grace period is over */

    /* the result to send; its strings and submessages point to the fields below */
    Sluice__WorkDone done;
    char err[ERR_MAX];
    const void *reply_payload; /* payload to send with the result */
    size_t reply_payload_len;
    struct function_result function;
    Sluice__InvokeReply invoke;
    Sluice__StatementReply statement, *unpacked;
    char *output;
    struct tenant_key tenant;
};

/* Returns true if the task must abort, because its caller no longer waits or the worker's shutdown
 * grace period is over. */
bool work_is_cancelled(const struct work_task *t);
/* Marks the task as failed, with an error code and a formatted message. */
void work_set_error(struct work_task *t, int code, const char *format, ...)
    __attribute__((format(printf, 3, 4)));

/* Sends the result as the payload, which may be larger than a message to a node. */
void work_set_large_result(struct work_task *t, const Sluice__WorkDone *result);
/* Calls schema_cache_get() with the task's registry. */
enum schema_result work_get_schema(struct work_task *t, uint32_t id, bool waits,
                                   Sluice__Schema **out, char err[ERR_MAX]);

/* Returns false and fills `err` if the task must be refused. */
bool work_pools_admit(struct worker *w, const Sluice__Work *m, char err[ERR_MAX]);
/* Counts a task that starts (1) or ends (-1). */
void work_pools_count(const struct work_task *t, int sign);
/* Returns true if the user's function calls must wait on the nodes. Without a user: all tasks. */
bool work_pools_are_saturated(const struct worker *w, struct tenant_key tenant);

/* Implementations of work_task.run. */
void work_call_run(struct work_task *t);
void work_statement_run(struct work_task *t);
void work_check_run(struct work_task *t);
void work_test_run(struct work_task *t);
void work_schema_run(struct work_task *t);
void work_decode_run(struct work_task *t);

#endif
