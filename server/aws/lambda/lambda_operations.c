/* lambda_operations.c: the handler and the rate limit (calls per second and account) of each Lambda
 * operation. */
#include "server/aws/lambda/lambda_impl.h"

#define OPERATION(name, rate) [AWS_LAMBDA_##name] = {.run = lambda_##name, .per_s = rate}

/* Rate limits as documented by AWS: 100 per second for reading a function, otherwise 15. Invoke has
 * none (0), because the workers limit it. */
const struct call_operation lambda_operations[AWS_OPERATION_COUNT] = {
    OPERATION(AddPermission, 15),
    OPERATION(CreateAlias, 15),
    OPERATION(CreateEventSourceMapping, 15),
    OPERATION(CreateFunction, 15),
    OPERATION(DeleteAlias, 15),
    OPERATION(DeleteEventSourceMapping, 15),
    OPERATION(DeleteFunction, 15),
    OPERATION(DeleteFunctionConcurrency, 15),
    OPERATION(DeleteLayerVersion, 15),
    OPERATION(GetAccountSettings, 15),
    OPERATION(GetAlias, 15),
    OPERATION(GetEventSourceMapping, 15),
    OPERATION(GetFunction, 100),
    OPERATION(GetFunctionCodeSigningConfig, 15),
    OPERATION(GetFunctionConcurrency, 15),
    OPERATION(GetFunctionConfiguration, 100),
    OPERATION(GetLayerVersion, 15),
    OPERATION(GetLayerVersionByArn, 15),
    OPERATION(GetPolicy, 15),
    OPERATION(Invoke, 0),
    OPERATION(ListAliases, 15),
    OPERATION(ListEventSourceMappings, 15),
    OPERATION(ListFunctions, 15),
    OPERATION(ListLayerVersions, 15),
    OPERATION(ListLayers, 15),
    OPERATION(ListTags, 15),
    OPERATION(ListVersionsByFunction, 15),
    OPERATION(PublishLayerVersion, 15),
    OPERATION(PublishVersion, 15),
    OPERATION(PutFunctionConcurrency, 15),
    OPERATION(RemovePermission, 15),
    OPERATION(TagResource, 15),
    OPERATION(UntagResource, 15),
    OPERATION(UpdateAlias, 15),
    OPERATION(UpdateEventSourceMapping, 15),
    OPERATION(UpdateFunctionCode, 15),
    OPERATION(UpdateFunctionConfiguration, 15),
};
