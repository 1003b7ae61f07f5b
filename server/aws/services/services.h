/* services.h: the AWS services that the endpoint serves. */
#ifndef SLUICE_AWS_SERVICES_H
#define SLUICE_AWS_SERVICES_H

#include "server/aws/endpoint/service.h"

/* The services that parse their own input, followed by NULL. */
extern const struct endpoint_service *const endpoint_services[];

#endif
