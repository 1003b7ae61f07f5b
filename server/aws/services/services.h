/* services.h: the AWS services that the endpoint serves. */
#ifndef SLUICE_AWS_SERVICES_H
#define SLUICE_AWS_SERVICES_H

#include "server/aws/endpoint/service.h"

/* The services that parse their own input, followed by NULL. */
extern const struct endpoint_service *const endpoint_services[];

/* The services with a generated model, followed by an empty entry. */
struct modeled_service {
    const char *title;
    const struct aws_service *aws;
    const struct call_operation *handlers; /* by enum aws_op */
};
extern const struct modeled_service modeled_services[];

/* Returns NULL if `s` is NULL or does not serve the operation. */
const struct service_operation *service_find_operation(const struct endpoint_service *s,
                                                       struct aws_text action);
/* Returns NULL if no operation of the service is served. */
const char *service_title(const char *signing_name);
/* Fails a call whose protocol has been set, naming its operation and service. */
void service_refuse(struct call *c, const struct aws_request *head, struct aws_text operation);
/* Prints every operation and whether it is served, in Markdown. */
void services_manual(void);

#endif
