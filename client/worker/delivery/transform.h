/* transform.h: a user's function between stream and store, called as Firehose calls Lambda.
 *
 * It is asked as a sink is: WRITTEN are records to go on with, their data and keys replaced; DROPPED and
 * REFUSED are its own word; AGAIN: the call failed, for all of them. */
#ifndef SLUICE_DELIVERY_TRANSFORM_H
#define SLUICE_DELIVERY_TRANSFORM_H

#include <stdbool.h>

#include "client/worker/delivery/sink.h"
#include "proto/util/err.h"

struct transform {
    void (*write)(void *function, struct sink_batch *b);
    void *function;
    const char *address;   /* told with failures */
    uint64_t buffer_bytes; /* records of one call */
    uint32_t retries;
};

struct transform_options {
    const Sluice__DeliveryTransform *transform;
    const Sluice__Connection
        *connection; /* of a function over HTTP; NULL: `transform` names one of the account's */
    const char *account, *region; /* the job's and the cluster's, for ARNs */
    bool source; /* the records come from a stream of the user's, not from direct puts */
};
/* No I/O. 0, or -1 and `why`. */
int delivery_transform_open(const struct transform_options *o, struct transform *out,
                            char why[ERR_MAX]);
void delivery_transform_close(struct transform *t);

/* The body of a call, to be freed. */
char *transform_request(const struct sink_batch *b, const char *account, const char *region,
                        bool source);
/* Takes over what the function says of each record. Returns why the answer as a whole cannot be used, or
 * NULL. */
const char *transform_answer(struct sink_batch *b, const char *body, size_t len);

#endif
