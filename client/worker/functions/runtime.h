/* runtime.h: a server of Lambda's runtime API for one process of a function.
 *
 * AWS's runtime clients fetch events from a server and post the function's results to it. Here each
 * process has its own server on a port of 127.0.0.1, which serves no other process.
 *
 * The server has no thread. The function's caller polls runtime_fd() and calls runtime_poll(), so
 * an event goes directly from that thread to the process and back. Only one thread may use a server
 * at a time. */
#ifndef SLUICE_FUNCTION_RUNTIME_H
#define SLUICE_FUNCTION_RUNTIME_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

struct runtime;

enum runtime_state {
    /* no event is pending; runtime_is_ready() shows whether the process has requested one */
    RUNTIME_IDLE,
    RUNTIME_BUSY, /* the process has an event, or gets it with its next request */
    /* the function returned a result; this and the next states have a payload for
     * runtime_take_payload() */
    RUNTIME_RESPONDED,
    RUNTIME_FAILED,    /* the function raised an error */
    RUNTIME_TOO_LARGE, /* the function's result exceeds the payload limit */
    RUNTIME_BROKEN     /* the process failed to initialize, and will take no events */
};

struct runtime_event {
    const char *id;             /* the invocation's request id */
    const char *arn;            /* the function's ARN */
    const char *client_context; /* Lambda's client context; NULL: none */
    const void *data;
    size_t len;
    uint64_t deadline_ms; /* the call's deadline, in ms since the Unix epoch */
};

/* Starts a server on a free port of 127.0.0.1. Returns NULL with errno set on failure. */
struct runtime *runtime_open(void);
void runtime_close(struct runtime *r);
/* Returns the server's host:port, the value of AWS_LAMBDA_RUNTIME_API. */
const char *runtime_address(const struct runtime *r);
/* Accepts connections only from processes of `user`; 0 allows any user. */
void runtime_allow(struct runtime *r, uid_t user);

int runtime_fd(const struct runtime *r);
/* Serves pending requests without blocking. Returns the ms after which it must be called again even
 * if runtime_fd() is not readable. */
uint64_t runtime_poll(struct runtime *r);

enum runtime_state runtime_state(const struct runtime *r);
/* Returns true if the process has requested an event and is waiting for it. */
bool runtime_is_ready(const struct runtime *r);
/* Submits an event; the state must be RUNTIME_IDLE. The event's data is copied when the process
 * fetches it, and must stay valid until then or until runtime_close(). */
void runtime_submit_event(struct runtime *r, const struct runtime_event *e);
/* Returns true if the process has fetched the submitted event. */
bool runtime_has_event(const struct runtime *r);
/* Returns the NUL-terminated result or error that the process posted, which the caller frees. The
 * state becomes RUNTIME_IDLE, unless it is RUNTIME_BROKEN. */
uint8_t *runtime_take_payload(struct runtime *r, size_t *len);

#endif
