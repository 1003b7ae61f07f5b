/* runner.h: a warm process of a function, which has initialized and handles one event at a time. */
#ifndef SLUICE_FUNCTION_RUNNER_H
#define SLUICE_FUNCTION_RUNNER_H

#include <sys/queue.h>

#include "client/worker/functions/functions.h"
#include "client/worker/functions/lines.h"
#include "client/worker/functions/runtime.h"
#include "client/worker/functions/sandbox.h"

struct runner {
    /* links in the function's idle list, and in the pool's idle or ending list */
    TAILQ_ENTRY(runner) others, old;
    void *owner;
    uint64_t idle_ms; /* time at which the process became idle; 0: it is in use */

    struct sandbox box;
    struct runtime *runtime;
    struct line_splitter lines;
    struct process_log *log; /* closed by runner_close(); NULL: none */
    uint64_t memory_mib;
    uint64_t credentials_expire_ms; /* in ms since the Unix epoch; 0: the process has none */
    bool broken;                    /* the process cannot be reused and must be terminated */
    struct code_cache *codes;
    struct code *code;   /* reference to the cached code, released by runner_close(); NULL: none */
    struct code *layers; /* like `code`, for the merged layers */
};

struct runner_options {
    /* sandbox options; runner_open() adds the variable AWS_LAMBDA_RUNTIME_API */
    struct sandbox_options box;
    void (*print)(void *user, const char *line);
    void *user;
    struct process_log *log; /* gets the output, and remains the caller's; may be NULL */
    struct code_cache *codes;
    /* reference to the cached code; runner_open() takes ownership, even on failure */
    struct code *code;
    struct code *layers; /* like `code`; NULL: none */
};

enum runner_outcome {
    RUNNER_DONE, /* the call has ended, and `out` has its outcome */
    /* the process exited before it fetched the event, so another process may run it */
    RUNNER_UNUSED
};

/* Starts a process and waits until it requests its first event. Returns NULL, with the error in
 * `out`, on failure. */
struct runner *runner_open(const struct runner_options *o, const struct function_call *c,
                           struct function_result *out);
void runner_close(struct runner *r);
/* Returns true if the process is still running and can be reused. */
bool runner_is_alive(struct runner *r);

struct runner_event {
    const char *id, *arn;
    uint32_t timeout_ms;
};
enum runner_outcome runner_call(struct runner *r, const struct runner_event *e,
                                const struct function_call *c, struct function_result *out);

/* Marks `out` as failed, with an error in Lambda's JSON format as its payload. */
void runner_fail(struct function_result *out, const char *type, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
/* Marks `out` as a call that the platform ended. */
void runner_interrupt(struct function_result *out, const char *reason);

#endif
