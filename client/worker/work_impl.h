/* work_impl.h: what nodes hand over, and the files that do it.
 *
 *   work.c            connections to all nodes, where requests for work wait; a thread for each piece of it
 *   work_call.c       calls of functions
 *   work_statement.c  statements of SQL and checks of queries, by sluice-query in a process of its own */
#ifndef SLUICE_WORKER_WORK_IMPL_H
#define SLUICE_WORKER_WORK_IMPL_H

#include <sys/queue.h>

#include "client/worker/functions/functions.h"
#include "client/worker/worker.h"
#include "proto/util/err.h"
#include "storage/env.h"

/* Something to do, on a thread of its own. */
struct work_task {
    struct env_msg back;
    LIST_ENTRY(work_task) others;
    struct worker *worker;
    struct worker_work *work;
    struct link *link;
    pthread_t thread;
    Sluice__Work *m;
    void *payload; /* what came with it */
    size_t len;
    void (*run)(struct work_task *t); /* blocks; fills in what follows */
    atomic_bool unwanted;             /* nobody waits for it any more */
    const atomic_bool *cut;           /* the worker's: it cannot wait any longer */

    Sluice__WorkDone done; /* its texts and messages lie here below */
    char why[ERR_MAX];
    const void *answer; /* the payload that goes back */
    size_t answer_len;
    struct function_answer function;
    Sluice__InvokeReply invoke;
    Sluice__StatementReply statement, *unpacked;
    char *output;
};

/* Nobody wants it, or the worker cannot wait any longer. */
bool work_cut(const struct work_task *t);
/* It could not be done. */
void work_failed(struct work_task *t, int code, const char *format, ...)
    __attribute__((format(printf, 3, 4)));

/* work_call.c, work_statement.c */
void work_call_run(struct work_task *t);
void work_statement_run(struct work_task *t);
void work_check_run(struct work_task *t);

#endif
