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
    if (json_is_object(w->input)) {
        handler->run(w);
    } else {
        dynamodb_fail(w, "SerializationException", "The request is not a JSON object", NULL);
    }
}

#define HANDLER(function) parse_and_run, .data = (&(const struct dynamodb_handler){function})

static const struct service_operation operations[] = {
    SERVICE_OPERATION(dynamodb, CreateTable, HANDLER(table_create)),
    SERVICE_OPERATION(dynamodb, DeleteItem, HANDLER(table_change)),
    SERVICE_OPERATION(dynamodb, DescribeTable, HANDLER(table_describe)),
    SERVICE_OPERATION(dynamodb, GetItem, HANDLER(table_get)),
    SERVICE_OPERATION(dynamodb, PutItem, HANDLER(table_change)),
    SERVICE_OPERATION(dynamodb, Query, HANDLER(table_scan)),
    SERVICE_OPERATION(dynamodb, Scan, HANDLER(table_scan)),
    SERVICE_OPERATION(dynamodb, TransactWriteItems, HANDLER(table_change)),
    SERVICE_OPERATION(dynamodb, UpdateContinuousBackups, HANDLER(table_backups)),
    SERVICE_OPERATION(dynamodb, UpdateItem, HANDLER(table_change)),
    SERVICE_OPERATION(dynamodb, UpdateTable, HANDLER(table_update)),
};

const struct endpoint_service dynamodb_service = {
    .aws = {.name = "dynamodb", .target = "DynamoDB_20120810."},
    .title = "DynamoDB",
    .operations = operations,
    .n_operations = ARRAY_LEN(operations),
};
