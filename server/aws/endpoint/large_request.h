/* large_request.h: requests whose body exceeds the endpoint's normal limit, namely uploads of
 * function archives.
 *
 * A node accepts two at a time, one from each user, outside its memory budget for other requests,
 * and rejects more with 503. A helper thread hashes and decodes the body, so that the lane does not
 * block. */
#ifndef SLUICE_KINESIS_LARGE_H
#define SLUICE_KINESIS_LARGE_H

#include "server/aws/endpoint/call.h"

enum {
    /* maximum size of a large body: 50 MiB in base64, plus the surrounding JSON */
    LARGE_BODY_MAX = 71u << 20
};

/* http_callbacks that reserve and release a slot for a large body. `arg` is the struct
 * kinesis_port. The first returns 0 or the HTTP status to reject with. */
int kinesis_large_admit(void *arg, struct http_request *r, uint64_t n);
void kinesis_large_end(void *arg, const struct http_request *r);

/* A request's state between parsing and running its operation. */
struct incoming_request {
    struct aws_request head;
    struct aws_front front;
    const struct aws_operation *op; /* NULL if the operation is unknown */
    uint8_t body_sha256[AWS_SHA256];
    enum aws_decoded decoded;
    const char *message;
};
/* Takes over the call's large body and decodes it on a helper thread. Then calls kinesis_arrived(),
 * unless the client has disconnected. */
void kinesis_large_read(struct call *c, const struct incoming_request *in);
/* Frees the call's large body and releases its slot. Does nothing if the call has none. */
void kinesis_large_free(struct call *c);
/* Continues a request whose body has been decoded with the remaining checks, in AWS's order
 * (call_dispatch.c). */
void kinesis_arrived(struct call *c, struct incoming_request *in);

#endif
