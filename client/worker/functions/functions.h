/* functions.h: calls users' functions for mappings, deliveries and nodes (INVOKE).
 *
 * A function is a job (`job_functions`). While that job runs, this worker can call the function,
 * either over HTTP or in a process that uses Lambda's runtime API (runtime.h). Processes are kept
 * warm and shared by all callers. */
#ifndef SLUICE_WORKER_FUNCTIONS_H
#define SLUICE_WORKER_FUNCTIONS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "proto/util/atomic_pool.h"
#include "proto/util/err.h"

enum { FUNCTION_PAYLOAD_MAX = 6 << 20, FUNCTION_TAIL_MAX = 4096 };

/* Lambda's errorType for a response that exceeds FUNCTION_PAYLOAD_MAX. */
#define FUNCTION_RESPONSE_TOO_LARGE "Function.ResponseSizeTooLarge"

enum function_outcome {
    FUNCTION_RETURNED, /* the call succeeded; `payload` is the return value */
    /* the function raised an error, died or timed out; `payload` is JSON with errorType and
     * errorMessage */
    FUNCTION_FAILED,
    /* not called: the function or its code is missing, or no process is free; see the error
     * message */
    FUNCTION_UNAVAILABLE,
    /* The platform ended the call, or the caller withdrew it; see the error message. The function
     * may have run, but has not failed. */
    FUNCTION_INTERRUPTED
};

struct function_call {
    const char *account, *name; /* the name may end with :VERSION or :ALIAS */
    /* call only a version that was updated at or after this time; 0: any version */
    uint64_t updated_ms;
    const void *event; /* the event, as JSON */
    size_t len;
    const char *client_context; /* Lambda's client context; NULL: none */
    bool tail;                  /* also return the tail of the function's log output */
    uint64_t wait_ms;           /* maximum wait for a free process */
    uint64_t arrival_ms;        /* of the last record of a mapping's batch; otherwise 0 */
    /* Both are polled several times a second, and may be NULL. `withdrawn` ends only a call that
     * has not reached the function yet. `cancelled` also kills a running call. */
    bool (*withdrawn)(void *user);
    bool (*cancelled)(void *user);
    void *user;
};

/* Returns true if the call must not be passed to the function any more. */
static inline bool function_call_is_withdrawn(const struct function_call *c)
{
    return (c->withdrawn != NULL && c->withdrawn(c->user)) ||
           (c->cancelled != NULL && c->cancelled(c->user));
}

struct function_result {
    enum function_outcome outcome;
    /* with FUNCTION_FAILED: the function reported the error, and its process did not die */
    bool handled;
    bool timed_out; /* with FUNCTION_FAILED: the call exceeded its timeout */
    bool too_large; /* with FUNCTION_FAILED: the event or the response exceeded its limit */
    /* HTTP status if a function that is called over HTTP did not respond with 2xx; otherwise 0 */
    int status;
    uint64_t retry_after_ms; /* delay that the endpoint requested with Retry-After; 0: none */
    /* NUL-terminated result, which the caller frees with function_result_free() */
    uint8_t *payload;
    size_t len;
    char tail[FUNCTION_TAIL_MAX + 1];
    size_t tail_len;
    uint64_t version;    /* version of the function's job that ran the call */
    uint64_t published;  /* the published version that ran the call; 0: $LATEST */
    uint64_t memory_kib; /* peak memory of the function's process; 0: unknown */
    double duration_ms;  /* without the wait for a process and its start */
    unsigned concurrent; /* calls in this version's processes, including this one; 0: unknown */
    bool throttled;      /* with FUNCTION_UNAVAILABLE: no process became free */
    char err[ERR_MAX];
};

/* Calls a function and fills `out`. Blocks for at most wait_ms plus the function's timeout, and up
 * to a minute more if a process must be started. Thread-safe. */
void function_call(const struct function_call *c, struct function_result *out);
void function_result_free(struct function_result *a);

/* ---- setup by the worker ---- */

struct functions_options {
    bool off;             /* this worker runs no functions */
    bool open;            /* run processes without a sandbox, for development */
    const char *folder;   /* directory of the cache of unpacked code */
    const char *runtimes; /* directory with the runtime clients */
    const char *service;  /* path of the launcher's socket, systemd's sluice-function.socket */
    uint64_t memory_kib;  /* memory budget of all function processes; each counts with its limit */
    uint64_t files_kib;   /* size of each process's /tmp */
    uint64_t idle_ms;     /* time after which an idle process is stopped */
};
/* Initializes the module; call it before the first job starts. The options must stay valid until
 * functions_close(), which must follow the last job. */
void functions_open(const struct functions_options *o);
void functions_close(void);
void functions_report_pools(struct pool_totals *to);
/* Returns false if this worker's setting `functions` is off. */
bool functions_are_enabled(void);

#endif
