/* firehose_operations.c: the handler and the rate limit (calls per second and account) of each
 * Firehose operation. */
#include "server/aws/firehose/firehose_impl.h"

#define OPERATION(name, rate) [AWS_FIREHOSE_##name] = {.run = firehose_##name, .per_s = rate}

/* Rate limits as documented by AWS. 0 means none; puts are limited by their shards instead. */
const struct call_operation firehose_operations[AWS_OPERATION_COUNT] = {
    OPERATION(CreateDeliveryStream, 5),
    OPERATION(DeleteDeliveryStream, 5),
    OPERATION(DescribeDeliveryStream, 5),
    OPERATION(ListDeliveryStreams, 5),
    OPERATION(ListTagsForDeliveryStream, 5),
    OPERATION(PutRecord, 0),
    OPERATION(PutRecordBatch, 0),
    OPERATION(StartDeliveryStreamEncryption, 5),
    OPERATION(StopDeliveryStreamEncryption, 5),
    OPERATION(TagDeliveryStream, 5),
    OPERATION(UntagDeliveryStream, 5),
    OPERATION(UpdateDestination, 5),
};
