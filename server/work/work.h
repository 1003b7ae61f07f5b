/* work.h: a node's queue of tasks for workers (client/worker): function invocations, SQL
 * statements, checks of continuous queries, tests of connections, schemas and decoding.
 *
 *   work_submit()   a caller on any lane submits a task
 *   work_take()     a worker long-polls for a task
 *   work_finish()   the worker returns the result
 *
 * The queue is on lane 0, in memory only. If the worker or the node stops, the caller gets an
 * error. */
#ifndef SLUICE_WORK_H
#define SLUICE_WORK_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "proto/list.h"
#include "sluice.pb-c.h"

struct caller;
struct lane;

enum {
    WORK_PAYLOAD_MAX = 6 << 20, /* size limit of an event or a result, as in Lambda */
    WORK_CALLS_MAX = 10000,     /* limit on waiting and running tasks per node */
    WORK_BYTES_MAX = 256 << 20, /* limit on the payloads of users' waiting tasks */
    WORK_SATURATED_MAX = 16,
    WORK_TAKE_MS = 5000, /* a worker's poll returns empty after this long */
    /* a task fails at the first tick after this long if no worker is connected */
    WORK_NO_WORKER_MS = 2000,
    WORK_BUSY_MS = 30000, /* a task fails after this long if all workers are busy */
    /* time allowed for starting a process, in addition to the function's timeout */
    WORK_START_MS = 60000,
    WORK_TEST_MS = 20000, /* time limit for a test, a schema or decoding */
    WORK_NODES_MAX = 64
};
/* Limits of SQL statements, and the defaults used for 0. */
enum {
    WORK_TEXT_MAX = 100000,
    WORK_STATEMENT_MS = 30000,
    WORK_STATEMENT_MS_MAX = 300000,
    WORK_ROWS = 10000,
    WORK_ROWS_MAX = 1000000,
    WORK_MEMORY_MIB = 256,
    WORK_MEMORY_MIB_MIN = 64,
    WORK_MEMORY_MIB_MAX = 1024,
    WORK_CHECK_MS = 10000 /* time limit for checking a continuous query */
};

/* ---- callers: any lane ---- */

/* A task to submit. Exactly one of the messages and `check` is set. Everything is copied except the
 * payload. */
struct work_request {
    const Sluice__Invoke *invoke;        /* account and function must be set */
    const Sluice__Statement *statement;  /* account must be set */
    const Sluice__ConnectionTest *test;  /* account must be set */
    const Sluice__SchemaGet *schema;     /* account must be set */
    const Sluice__RecordsDecode *decode; /* account must be set */
    /* for whom the task counts. Unless it is a check, the caller must be authorized for it */
    const struct caller *caller;
    /* payload is a packed Query; the result's payload is the output of `sluice-query plan` */
    bool check;
    /* the invocation's event, malloc'ed. The queue takes ownership, even on failure */
    void *payload;
    size_t len;
    uint64_t owner; /* id of the caller's connection, for work_connection_closed(); 0 if none */
};
struct work_result {
    int code; /* 0, or a SLUICE_E_ code if the task failed or its outcome is unknown */
    const char *err;
    const ProtobufCMessage *reply;     /* of the task's kind, if code is 0 */
    const Sluice__InvokeReply *invoke; /* the same reply, if the task is an invocation */
    void *payload; /* result data, malloc'ed. Set it to NULL to take ownership */
    size_t len;
};
struct work_call;
/* Submits a task. `done` runs once, on this lane, in a later loop iteration. Returns a handle for
 * work_cancel(). */
struct work_call *work_submit(struct lane *l, const struct work_request *w,
                              void (*done)(void *arg, struct work_result *r), void *arg);
/* Submits a task that validates a continuous query and reports what it needs. The packed `query` is
 * copied. `done` receives 0 with a JSON payload; INVALID with the query's error in `err`; REFUSED
 * if no worker connects in time; or BUSY. */
struct work_call *work_check_query(struct lane *l, const struct caller *caller, const void *query,
                                   size_t n, void (*done)(void *arg, struct work_result *r),
                                   void *arg);
/* Cancels the task's `done` callback; it must not have run yet. A function that has started
 * continues, but a statement is stopped. */
void work_cancel(struct work_call *k);

/* ---- workers: lane 0 ---- */

/* A worker's pending poll for a task. The caller owns the memory and keeps it until `give` has run,
 * which happens once. */
struct work_taker {
    TAILQ_ENTRY(work_taker) others;
    uint64_t owner, since_ms;
    bool look;                              /* only requests the list of nodes */
    const Sluice__WorkerPresence *presence; /* with `look`; valid in work_take(); may be NULL */
    /* kinds of task that the worker accepts; query checks count as statements, and schemas and
     * decoding as tests */
    bool calls, statements, tests;
    uint32_t features; /* as in WorkTake */
    /* Completes the poll and passes ownership of the malloc'ed payload. m is NULL if the connection
     * closed or the node is stopping. */
    void (*give)(struct work_taker *t, const Sluice__Work *m, void *payload, size_t len);
    /* as in WorkTake; valid in work_take() */
    Sluice__WorkTenant *const *saturated;
    size_t n_saturated;
    uint32_t skipped[WORK_SATURATED_MAX]; /* the queue's copy, as tenant_key.user */
};
void work_take(struct lane *zero, struct work_taker *t);
/* Returns true if a worker that runs statements is connected to this node. */
bool work_has_statements(const struct lane *zero);
/* Returns true if a worker has recently polled this node for function calls. */
bool work_has_calls(const struct lane *zero);
/* Delivers a worker's result and takes ownership of the payload. A result that nobody waits for is
 * discarded. */
void work_finish(struct lane *zero, uint64_t owner, const Sluice__WorkDone *m, void *payload,
                 size_t len);

/* ---- both ---- */

/* Reports, from any lane, that a connection which submitted or took tasks has closed. */
void work_connection_closed(struct lane *l, uint64_t owner);
void work_tick(struct lane *zero);
/* Fails all tasks and polls now, and refuses new ones. */
void work_close(struct lane *zero);
void work_free(struct lane *l);

#endif
