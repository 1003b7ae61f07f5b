/* dynamodb_operations.c: the handler of each DynamoDB operation. */
#include "proto/base.h"
#include "server/aws/dynamodb/dynamodb_impl.h"
#include "server/aws/endpoint/service.h"

struct dynamodb_handler {
    void (*run)(struct dynamodb_request *w);
};

static void parse_and_run(struct call *c, char *body, size_t n)
{
    const struct dynamodb_handler *handler = call_service_operation(c)->data;
    c->k->metrics.lease_table_calls_total++;
    struct dynamodb_request *w = call_room(c, sizeof *w);
    if (w == NULL) {
        return;
    }
    *w = (struct dynamodb_request){.c = c, .input = json_loadb(body, n, 0, NULL)};
    if (dynamodb_check_members(w, w->input)) {
        handler->run(w);
    }
}

#define HANDLER(function) parse_and_run, .data = (&(const struct dynamodb_handler){function})

static const struct service_operation operations[] = {
    SERVICE_OPERATION(dynamodb, BatchGetItem, HANDLER(table_batch_get)),
    SERVICE_OPERATION(dynamodb, BatchWriteItem, HANDLER(table_batch_write)),
    SERVICE_OPERATION(dynamodb, CreateTable, HANDLER(table_create)),
    SERVICE_OPERATION(dynamodb, DeleteItem, HANDLER(table_item)),
    SERVICE_OPERATION(dynamodb, DeleteTable, HANDLER(table_delete)),
    SERVICE_OPERATION(dynamodb, DescribeContinuousBackups, HANDLER(table_describe_backups)),
    SERVICE_OPERATION(dynamodb, DescribeTable, HANDLER(table_describe)),
    SERVICE_OPERATION(dynamodb, DescribeTimeToLive, HANDLER(table_describe_ttl)),
    SERVICE_OPERATION(dynamodb, GetItem, HANDLER(table_item)),
    SERVICE_OPERATION(dynamodb, ListTables, HANDLER(table_list)),
    SERVICE_OPERATION(dynamodb, ListTagsOfResource, HANDLER(table_list_tags)),
    SERVICE_OPERATION(dynamodb, PutItem, HANDLER(table_item)),
    SERVICE_OPERATION(dynamodb, Query, HANDLER(table_scan)),
    SERVICE_OPERATION(dynamodb, Scan, HANDLER(table_scan)),
    SERVICE_OPERATION(dynamodb, TagResource, HANDLER(table_tag)),
    SERVICE_OPERATION(dynamodb, TransactWriteItems, HANDLER(table_transaction)),
    SERVICE_OPERATION(dynamodb, UntagResource, HANDLER(table_untag)),
    SERVICE_OPERATION(dynamodb, UpdateContinuousBackups, HANDLER(table_update_backups)),
    SERVICE_OPERATION(dynamodb, UpdateItem, HANDLER(table_item)),
    SERVICE_OPERATION(dynamodb, UpdateTable, HANDLER(table_update)),
    SERVICE_OPERATION(dynamodb, UpdateTimeToLive, HANDLER(table_update_ttl)),
};

const struct endpoint_service dynamodb_service = {
    .aws = {.name = "dynamodb", .target = "DynamoDB_20120810."},
    .title = "DynamoDB",
    .operations = operations,
    .n_operations = ARRAY_LEN(operations),
};
