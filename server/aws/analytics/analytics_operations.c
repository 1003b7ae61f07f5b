/* analytics_operations.c: the handler and the rate limit (calls per second and account) of each
 * Kinesis Data Analytics operation. */
#include "server/aws/analytics/analytics_impl.h"

#define OPERATION(name, rate) [AWS_ANALYTICS_##name] = {.run = analytics_##name, .per_s = rate}

/* AWS documents no rate limits for this service, so those of Firehose's control plane are used. */
const struct call_operation analytics_operations[AWS_OPERATION_COUNT] = {
    OPERATION(AddApplicationCloudWatchLoggingOption, 5),
    OPERATION(AddApplicationInput, 5),
    OPERATION(AddApplicationInputProcessingConfiguration, 5),
    OPERATION(AddApplicationOutput, 5),
    OPERATION(AddApplicationReferenceDataSource, 5),
    OPERATION(CreateApplication, 5),
    OPERATION(DeleteApplication, 5),
    OPERATION(DeleteApplicationCloudWatchLoggingOption, 5),
    OPERATION(DeleteApplicationInputProcessingConfiguration, 5),
    OPERATION(DeleteApplicationOutput, 5),
    OPERATION(DeleteApplicationReferenceDataSource, 5),
    OPERATION(DescribeApplication, 5),
    OPERATION(DiscoverInputSchema, 5),
    OPERATION(ListApplications, 5),
    OPERATION(ListTagsForResource, 5),
    OPERATION(StartApplication, 5),
    OPERATION(StopApplication, 5),
    OPERATION(TagResource, 5),
    OPERATION(UntagResource, 5),
    OPERATION(UpdateApplication, 5),
};
