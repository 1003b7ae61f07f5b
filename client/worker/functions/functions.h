/* functions.h: calls of users' functions, whoever wants them: mappings, deliveries, and nodes (INVOKE).
 *
 * A function is a job (`job_functions`). While it runs, this worker can call it: over HTTP, or in a process
 * of its own that speaks Lambda's runtime API (runtime.h). Processes are kept warm and shared by all
 * callers. */
#ifndef SLUICE_WORKER_FUNCTIONS_H
#define SLUICE_WORKER_FUNCTIONS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "proto/util/err.h"

enum { FUNCTION_PAYLOAD_MAX = 6 << 20, FUNCTION_TAIL_MAX = 4096 };

enum function_outcome {
    FUNCTION_ANSWERED, /* payload is what it returned */
    FUNCTION_FAILED, /* it raised an error, died, or took too long: payload is JSON with errorType and errorMessage */
    FUNCTION_AWAY /* it was not called: there is none, its code is not there, or no process is free. `why` */
};

struct function_call {
    const char *account, *name;
    uint64_t updated_ms; /* the function as it was changed then, or later; 0: as it is here */
    const void *event;   /* JSON */
    size_t len;
    const char *client_context;    /* NULL: none */
    bool tail;                     /* what it prints is wanted, too */
    uint64_t wait_ms;              /* how long it may wait for a free process */
    bool (*cancelled)(void *user); /* asked some times a second; NULL: nobody cancels */
    void *user;
};

struct function_answer {
    enum function_outcome outcome;
    bool handled;            /* FAILED: the function's own error, not its process's end */
    bool late;               /* FAILED: it took too long */
    int status;              /* of a function over HTTP that did not answer with 2xx; else 0 */
    uint64_t retry_after_ms; /* it asked for this pause; 0: it did not */
    uint8_t *payload; /* the caller's, to be freed by function_answer_free(); a zero byte follows */
    size_t len;
    char tail[FUNCTION_TAIL_MAX + 1];
    size_t tail_len;
    uint64_t version;    /* of the function's job */
    uint64_t memory_kib; /* the most that its process has had; 0: not known */
    char why[ERR_MAX];
};

/* Blocks until there is an answer, which takes wait_ms and the function's timeout at
 * most, and up to a minute more if a process has to be started. Any thread, many
 * at the same time. */
void function_call(const struct function_call *c, struct function_answer *out);
void function_answer_free(struct function_answer *a);

/* ---- for the worker's program ---------------------------------------------------------------------------- */

struct functions_options {
    bool off;             /* this worker runs none */
    bool open;            /* for development: processes are not locked up */
    const char *folder;   /* for unpacked code */
    const char *runtimes; /* folder with runtime clients */
    const char *service;  /* socket of systemd's sluice-function.socket */
    uint64_t memory_kib;  /* of all processes, each with all that it may have */
    uint64_t files_kib;   /* of each process's /tmp */
    uint64_t idle_ms;     /* until a process without work is ended */
};
/* Before the first job. Options stay until functions_close(), which comes after the last job. */
void functions_open(const struct functions_options *o);
void functions_close(void);
/* Returns false if this worker's setting `functions` is off. */
bool functions_are_enabled(void);

#endif
