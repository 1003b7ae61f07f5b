/* Refuses a request of the JSON API that causes a loss which it does not name. The checks are those
 * of the command line, because the controller knows neither a stream's readers nor a query's plan.
 * The controller checks the backup itself. */
#ifndef SLUICE_CONSOLE_LOSSES_H
#define SLUICE_CONSOLE_LOSSES_H

#include "server/console/console_impl.h"

struct loss_check;

/* The caller must be authorized for the request. All pointers must stay valid. */
struct checked_request {
    uint8_t kind;
    const ProtobufCMessage *message;
    const char *stream; /* of a request to a shard */
    void (*proceed)(void *arg);
    void *arg;
};

/* Returns true if the request can cause such a loss, and has no "force". */
bool loss_check_applies(const struct console_call *k, const struct checked_request *q);
/* Responds to the call or calls `proceed`, possibly before it returns. Sets *out first. */
void loss_check_start(struct console_call *k, const struct checked_request *q,
                      struct loss_check **out);
/* Must be called when the call is freed. `x` may be NULL. */
void loss_check_free(struct loss_check *x);

#endif
