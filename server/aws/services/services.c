/* services.c: see services.h. */
#include "server/aws/services/services.h"

const struct endpoint_service *const endpoint_services[] = {
    &cloudwatch_service,
    &dynamodb_service,
    &logs_service,
    &sts_service,
    NULL,
};
