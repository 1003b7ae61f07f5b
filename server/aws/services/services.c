/* services.c: see services.h. */
#include "server/aws/services/services.h"

#include <string.h>

const struct modeled_service modeled_services[] = {
    {"Kinesis Data Streams", &aws_kinesis, kinesis_operations},
    {"Firehose", &aws_firehose, firehose_operations},
    {"Lambda", &aws_lambda, lambda_operations},
    {"Kinesis Data Analytics", &aws_analytics, analytics_operations},
    {"KMS", &aws_kms, kms_operations},
    {NULL, NULL, NULL},
};

const struct endpoint_service *const endpoint_services[] = {
    &cloudwatch_service, &dynamodb_service, &logs_service, &iam_service, &sts_service, NULL,
};

const struct service_operation *service_find_operation(const struct endpoint_service *s,
                                                       struct aws_text action)
{
    for (size_t i = 0; s != NULL && i < s->n_operations; i++) {
        if (aws_text_is(action, s->operations[i].op.name)) {
            return &s->operations[i];
        }
    }
    return NULL;
}

const char *service_title(const char *signing_name)
{
    for (const struct modeled_service *s = modeled_services; s->aws != NULL; s++) {
        if (strcmp(s->aws->name, signing_name) == 0) {
            return s->title;
        }
    }
    for (const struct endpoint_service *const *s = endpoint_services; *s != NULL; s++) {
        if (strcmp((*s)->aws.name, signing_name) == 0) {
            return (*s)->title;
        }
    }
    return NULL;
}
