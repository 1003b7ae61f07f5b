/* large_request.h: requests with a body above the endpoint's usual limit: archives of functions.
 *
 * A node takes LARGE_BODIES_MAX of them at a time, beside its memory for other requests, and refuses more with 503. A
 * helper thread hashes and decodes them, so that the lane goes on. */
#ifndef SLUICE_KINESIS_LARGE_H
#define SLUICE_KINESIS_LARGE_H

#include "server/aws/endpoint/call.h"

enum {
    LARGE_BODIES_MAX = 2,      /* of a node */
    LARGE_BODY_MAX = 71u << 20 /* 50 MiB in base64, with what stands around it */
};

/* For http_callbacks; arg: the struct kinesis_port. */
int kinesis_large(void *arg, const struct http_request *r, uint64_t n);
void kinesis_large_end(void *arg);

/* A request up to its operation. */
struct incoming {
    struct aws_request head;
    struct aws_front front;
    const struct aws_operation *op; /* NULL: unknown */
    uint8_t body_sha256[AWS_SHA256];
    enum aws_decoded decoded;
    const char *message;
};
/* Takes the call's large body and has it read; then kinesis_arrived() runs, unless the peer is gone by then. */
void kinesis_large_read(struct call *c, const struct incoming *in);
/* The memory of such a body is back; nothing happens if there was none. */
void kinesis_large_free(struct call *c);
/* The body was read: goes on with what AWS checks next (call_dispatch.c). */
void kinesis_arrived(struct call *c, struct incoming *in);

#endif
