/* function.h: a function that is loaded on this worker. Declarations shared by these files:
 *
 *   functions.c     the table of all functions, and function_call()
 *   function.c      one function: starts its processes and runs its calls
 *   code_fetch.c    downloads its code from the cluster */
#ifndef SLUICE_FUNCTION_FUNCTION_H
#define SLUICE_FUNCTION_FUNCTION_H

#include <stdatomic.h>
#include <sys/queue.h>

#include "client/worker/functions/code.h"
#include "client/worker/functions/functions.h"
#include "client/worker/functions/health.h"
#include "client/worker/functions/http.h"
#include "client/worker/functions/pool.h"
#include "client/worker/job.h"
#include "proto/util/err.h"

struct function {
    LIST_ENTRY(function) others;
    struct job *job;
    const Sluice__Function *settings; /* the function's settings; points into the job's task */
    const char *region;               /* the cluster's region; points into the job's task */
    char account[16], name[72], arn[256];
    uint64_t version, updated_ms;
    uint32_t timeout_ms;
    /* number of calls in progress; protected by the lock of the table of functions */
    unsigned callers;
    atomic_uint running; /* calls of this version that are in a process */
    struct function_health health;
    bool used; /* called since the last check for idleness; under the same lock */

    /* the endpoint of a function that is called over HTTP; NULL: the function has code */
    struct http_function *http;
    struct endpoint_relay *relay; /* carries the AWS requests of its processes */
    struct pool_share share;

    const Sluice__JobInfo *definition; /* points into the job's task */
    uint64_t published;                /* the version's number; 0: $LATEST */
    /* Only $LATEST is registered and counts calls. Its published versions are copies of it with
     * their own settings and processes, in the order of definition->releases. */
    struct function *versions;
};

/* State that all functions of a worker share. */
struct functions {
    const struct functions_options *o;
    struct runner_pool pool;
    /* the code cache; NULL: it could not be opened, and the next field has the reason */
    struct code_cache *codes;
    char err[ERR_MAX];
};

/* Prepares a function from its job's task. Returns 0, or -1 with a message in `err`. */
int function_open(struct function *f, struct functions *all, const Sluice__JobTaskReply *task,
                  char err[ERR_MAX]);
/* Ends the processes of all versions, and logs their remaining output. No call may be running. */
void function_end_processes(struct function *f, struct functions *all);
/* Requires function_end_processes(). */
void function_close(struct function *f);
/* Runs one call in a process of the function and fills `out`. The caller logs the outcome. */
void function_run(struct function *f, struct functions *all, const struct function_call *c,
                  const char id[37], struct function_result *out);

/* Returns the version that a call's name selects, or NULL. Chooses at random for a weighted
 * alias. */
struct function *function_select_version(struct function *latest, const char *qualified_name);

/* Returns a cache reference to the code, and stores one to the merged layers, or NULL if there are
 * none. Returns NULL, without any reference, and fills `err` on failure. */
struct code *function_acquire_code(struct function *f, struct code_cache *cache,
                                   struct code **layers, char err[ERR_MAX]);

#endif
