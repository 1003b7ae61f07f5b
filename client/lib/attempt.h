/* One request to one node, without routing or retries. Not installed: it serves fronts whose own
 * clients decide about retries. Attempts for one node arrive in order, except for long polls. */
#ifndef SLUICE_CLIENT_ATTEMPT_H
#define SLUICE_CLIENT_ATTEMPT_H

#include "client/lib/delegated.h"

struct client_attempt;

/* Valid during the callback. */
struct client_attempt_result {
    int code;
    bool unknown; /* the attempt failed, but the request may take effect */
    const char *error;
    enum sluice_reason reason;
    uint32_t leader_node, retry_after_ms;
    struct frame reply; /* on success; the callback takes ownership of its payload */
};

struct client_attempt_options {
    uint32_t node;
    const char *address;
    /* The message must stay valid until the attempt ends. The attempt always takes ownership of
     * the payload. */
    struct frame request;
    bool long_poll;
    void (*done)(const struct client_attempt_result *result, void *user);
    void *user;
};

/* Sends a request after `prefix` (delegated.h). It has no timeout, but fails if the node stops
 * responding. The attempt is freed before `done` runs, which is never inside this call. Returns
 * NULL, and sends nothing, if the node is known to be unreachable. */
struct client_attempt *client_attempt_start(struct sluice_client *c, struct blob *prefix,
                                            const struct client_attempt_options *o);
/* Returns true if a reply written by due_ns could still be behind a transfer that advances. */
bool client_attempt_is_in_transit(const struct client_attempt *a, uint64_t due_ns);
/* Frees a pending attempt without its callback. Returns true if the request may take effect. */
bool client_attempt_cancel(struct client_attempt *a);

#endif
