/* function.h: one function, as this worker has it ready. What the files of functions share.
 *
 *   functions.c     all of them, and function_call()
 *   function.c      one: its processes, their start and variables
 *   code_fetch.c    its code from the cluster */
#ifndef SLUICE_FUNCTION_FUNCTION_H
#define SLUICE_FUNCTION_FUNCTION_H

#include <stdatomic.h>
#include <sys/queue.h>

#include "client/worker/functions/code.h"
#include "client/worker/functions/functions.h"
#include "client/worker/functions/http.h"
#include "client/worker/functions/pool.h"
#include "client/worker/job.h"
#include "proto/util/err.h"

struct function {
    LIST_ENTRY(function) others;
    struct job *job;
    const Sluice__Function *settings; /* the task's */
    const char *region;               /* the task's, too */
    char account[16], name[72], arn[256];
    uint64_t version, updated_ms;
    uint32_t timeout_ms;
    unsigned callers;  /* who stay in it; under the lock of all functions */
    atomic_bool ended; /* calls are cut off */
    uint64_t calls, failed, since_ms;
    bool used; /* called since the last check for idleness; under the same lock */

    struct http_function *http; /* NULL: it has code */
    struct pool_share share;
};

/* What all functions share. */
struct functions {
    const struct functions_options *o;
    struct pool pool;
    struct codes *codes; /* NULL: `why` */
    char why[ERR_MAX];
};

/* 0, or -1 and why. */
int function_open(struct function *f, struct functions *all, const Sluice__JobTaskReply *task,
                  char why[ERR_MAX]);
void function_close(struct function *f, struct functions *all);
/* A call in one of its processes, with all but the log. */
void function_run(struct function *f, struct functions *all, const struct function_call *c,
                  const char id[37], struct function_answer *out);

/* For code_source. user: the function. */
uint8_t *function_fetch(void *user, char why[ERR_MAX]);

#endif
