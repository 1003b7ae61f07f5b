/* logs_operations.c: the CloudWatch Logs operations that are served. */
#include "server/aws/logs/logs_request.h"

enum { BODY_MAX = 7 << 20 }; /* events of 1 MiB in which every byte is escaped */

static const struct service_operation operations[] = {
    SERVICE_OPERATION(logs, AssociateKmsKey, logs_handle, .data = &logs_associate_key),
    SERVICE_OPERATION(logs, CreateLogGroup, logs_handle, .data = &logs_create_group),
    SERVICE_OPERATION(logs, CreateLogStream, logs_handle, .data = &logs_create_stream),
    SERVICE_OPERATION(logs, DeleteLogGroup, logs_handle, .data = &logs_delete_group),
    SERVICE_OPERATION(logs, DeleteLogStream, logs_handle, .data = &logs_delete_stream),
    SERVICE_OPERATION(logs, DeleteRetentionPolicy, logs_handle, .data = &logs_delete_retention),
    SERVICE_OPERATION(logs, DescribeLogGroups, logs_handle, .data = &logs_describe_groups),
    SERVICE_OPERATION(logs, DescribeLogStreams, logs_handle, .data = &logs_describe_streams),
    SERVICE_OPERATION(logs, DisassociateKmsKey, logs_handle, .data = &logs_disassociate_key),
    SERVICE_OPERATION(logs, FilterLogEvents, logs_handle, .data = &logs_filter_events),
    SERVICE_OPERATION(logs, GetLogEvents, logs_handle, .data = &logs_get_events),
    SERVICE_OPERATION(logs, ListLogGroups, logs_handle, .data = &logs_list_groups),
    SERVICE_OPERATION(logs, ListTagsForResource, logs_handle, .data = &logs_list_tags),
    SERVICE_OPERATION(logs, ListTagsLogGroup, logs_handle, .data = &logs_list_tags),
    SERVICE_OPERATION(logs, PutLogEvents, logs_handle, .data = &logs_put_events),
    SERVICE_OPERATION(logs, PutLogGroupDeletionProtection, logs_handle,
                      .data = &logs_protect_group),
    SERVICE_OPERATION(logs, PutRetentionPolicy, logs_handle, .data = &logs_put_retention),
    SERVICE_OPERATION(logs, TagLogGroup, logs_handle, .data = &logs_tag),
    SERVICE_OPERATION(logs, TagResource, logs_handle, .data = &logs_tag),
    SERVICE_OPERATION(logs, UntagLogGroup, logs_handle, .data = &logs_untag_group),
    SERVICE_OPERATION(logs, UntagResource, logs_handle, .data = &logs_untag_resource),
};

const struct endpoint_service logs_service = {
    .aws = {.name = "logs", .target = "Logs_20140328."},
    .title = "CloudWatch Logs",
    .body_max = BODY_MAX,
    .operations = operations,
    .n_operations = ARRAY_LEN(operations),
};
