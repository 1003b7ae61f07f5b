/* service.h: the dispatch table of an AWS service that parses its own input.
 *
 * server/aws/services finds a request's service and operation, limits and decompresses the body,
 * and authenticates the caller. The handler authorizes the caller (call_may()) and responds. An
 * operation without a row is refused by name, and the manual lists it as not served.
 *
 * A table is in a file named SERVICE_operations.c, with one SERVICE_OPERATION() per row, where the
 * permission matrix finds it. */
#ifndef SLUICE_ENDPOINT_SERVICE_H
#define SLUICE_ENDPOINT_SERVICE_H

#include "server/aws/endpoint/call.h"

struct service_operation {
    struct aws_operation op; /* c->op points here */
    /* The handler may overwrite the body, which is valid only until it returns or responds. The
     * call stays valid until it returns. */
    void (*run)(struct call *c, char *body, size_t n);
    const void *data; /* for the handler; may be NULL */
    bool anonymous;   /* any signature is ignored, and the handler authenticates the caller */
};

struct endpoint_service {
    /* .name is the service in a signature's scope. .target is the prefix of X-Amz-Target,
     * including the dot, or NULL if the service has no JSON protocol. */
    struct aws_service aws;
    const char *title;   /* for messages and the manual: "CloudWatch Logs" */
    const char *version; /* the field Version of the query protocol; NULL if it is not used */
    const char *xmlns;   /* namespace of the query protocol's responses */
    size_t body_max;     /* bytes, before and after decompression; 0 means 1 MiB */
    const struct service_operation *operations;
    size_t n_operations;
};

/* A row of PREFIX_service. The arguments after the name are .run and, optionally, .data = ... */
#define SERVICE_OPERATION(prefix, operation, ...) \
    { \
        .op = {.name = #operation, .service = &prefix##_service.aws}, .run = __VA_ARGS__ \
    }

extern const struct endpoint_service cloudwatch_service, dynamodb_service, iam_service,
    logs_service, sts_service;

/* Returns the row of a call that was dispatched through a struct endpoint_service. */
static inline const struct service_operation *call_service_operation(const struct call *c)
{
    return (const struct service_operation *)c->op;
}

/* Returns the service of a call that was dispatched through a struct endpoint_service. */
static inline const struct endpoint_service *call_service(const struct call *c)
{
    return (const struct endpoint_service *)c->op->service;
}

/* Takes the call and returns true if the request is for one of these services. */
bool service_dispatch(struct call *c, const struct aws_request *head);
/* Refuses a request that matches no operation, naming its service. Returns false if the signature
 * names no service, or Kinesis, whose errors are exactly AWS's. */
bool service_refuse_unmatched(struct call *c, const struct aws_request *head);

#endif
