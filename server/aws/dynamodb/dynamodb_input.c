/* dynamodb_input.c: checks the members of a request, and names and authorizes its table. */
#include <stdio.h>
#include <string.h>

#include "proto/aws_partition.h"
#include "proto/base.h"
#include "server/access/front_actions.h"
#include "server/aws/dynamodb/dynamodb_impl.h"
#include "server/state/controller_machine.h"

/* A member has the same type in all operations. Unknown members are ignored, as in AWS. */
static const struct member_rule {
    json_type type;
    const char *members, *values;
} member_rules[] = {
    {JSON_STRING,
     "TableName ConditionExpression UpdateExpression FilterExpression KeyConditionExpression "
     "ProjectionExpression IndexName ExclusiveStartTableName ResourceArn",
     NULL},
    {JSON_OBJECT,
     "Key Item Expected AttributeUpdates ExpressionAttributeNames ExpressionAttributeValues "
     "ExclusiveStartKey KeyConditions QueryFilter ScanFilter RequestItems ProvisionedThroughput "
     "OnDemandThroughput WarmThroughput SSESpecification StreamSpecification",
     NULL},
    {JSON_STRING, "ReturnValues", "NONE ALL_OLD ALL_NEW UPDATED_OLD UPDATED_NEW"},
    {JSON_STRING, "ReturnValuesOnConditionCheckFailure", "NONE ALL_OLD"},
    {JSON_STRING, "ReturnConsumedCapacity", "NONE TOTAL INDEXES"},
    {JSON_STRING, "ConditionalOperator", "AND OR"},
    {JSON_STRING, "Select", "ALL_ATTRIBUTES ALL_PROJECTED_ATTRIBUTES SPECIFIC_ATTRIBUTES COUNT"},
    {JSON_STRING, "BillingMode", "PROVISIONED PAY_PER_REQUEST"},
    {JSON_STRING, "TableClass", "STANDARD STANDARD_INFREQUENT_ACCESS"},
    {JSON_TRUE, "ConsistentRead ScanIndexForward DeletionProtectionEnabled", NULL},
    {JSON_INTEGER, "Limit Segment TotalSegments", NULL},
    {JSON_ARRAY,
     "AttributesToGet Keys TransactItems KeySchema AttributeDefinitions GlobalSecondaryIndexes "
     "LocalSecondaryIndexes GlobalSecondaryIndexUpdates Tags TagKeys",
     NULL},
};

static bool check_member(struct dynamodb_request *w, const char *name, const json_t *value)
{
    const struct member_rule *rule = member_rules;
    char err[ERR_MAX];
    while (!dynamodb_word_in(name, rule->members)) {
        if (++rule == member_rules + ARRAY_LEN(member_rules)) {
            return true;
        }
    }
    if ((json_is_false(value) ? JSON_TRUE : json_typeof(value)) != rule->type) {
        err_set(err, "%s has the wrong type", name);
        dynamodb_fail(w, "SerializationException", err, NULL);
        return false;
    }
    if (rule->values != NULL && !dynamodb_word_in(json_string_value(value), rule->values)) {
        err_set(err, "%s must be one of: %s", name, rule->values);
        return dynamodb_fail_invalid(w, err);
    }
    return true;
}

bool dynamodb_check_members(struct dynamodb_request *w, json_t *input)
{
    const char *name;
    json_t *value;
    void *next;
    if (!json_is_object(input)) {
        dynamodb_fail(w, "SerializationException",
                      "The request is not a JSON object, or contains U+0000", NULL);
        return false;
    }
    json_object_foreach_safe(input, next, name, value)
    {
        if (json_is_null(value)) {
            json_object_del(input, name);
        } else if (!check_member(w, name, value)) {
            return false;
        }
    }
    return true;
}

void table_arn(const struct call *c, const char *table, char out[TABLE_ARN_SIZE])
{
    snprintf(out, TABLE_ARN_SIZE, "arn:%s:dynamodb:%.64s:%s:table/%s",
             aws_partition(call_region(c)), call_region(c), c->account, table);
}

bool dynamodb_authorize(struct dynamodb_request *w, const char *operation, const char *table,
                        const char *index)
{
    char arn[TABLE_ARN_SIZE];
    table_arn(w->c, table, arn);
    snprintf(w->action, sizeof w->action, "dynamodb:%s", operation);
    snprintf(w->resource, sizeof w->resource, "%s%s%.200s", arn, index != NULL ? "/index/" : "",
             index != NULL ? index : "");
    if (call_may(w->c, w->action, w->resource)) {
        return true;
    }
    dynamodb_request_free(w);
    return false;
}

/* Returns true if the account of an ARN, which ends at `end`, is the caller's. */
static bool is_own_account(const struct call *c, const char *arn, const char *end)
{
    size_t n = strlen(c->account);
    return c->caller.kind == CALLER_ANYONE ||
           ((size_t)(end - arn) > n && memcmp(end - n, c->account, n) == 0);
}

bool dynamodb_use_table(struct dynamodb_request *w, const char *operation, const char *name,
                        const char *index)
{
    const char *resource = strncmp(name, "arn:", 4) == 0 ? strstr(name, ":table/") : NULL;
    const char *table = resource != NULL ? resource + strlen(":table/") : name;
    size_t application = front_table_application(table, strlen(table));
    if (strlen(table) > NAME_MAX_LEN || application >= NAME_MAX_LEN || !stream_name_ok(table)) {
        return dynamodb_fail_invalid(
            w, "TableName must have 1 to 127 characters from a-z A-Z 0-9 _ . -");
    }
    if (resource != NULL && !is_own_account(w->c, name, resource)) {
        dynamodb_fail(w, "AccessDeniedException", "Tables of other accounts cannot be used", NULL);
        return false;
    }
    snprintf(w->name.table, sizeof w->name.table, "%s", table);
    snprintf(w->name.stream, sizeof w->name.stream, "%c%.*s", APPLICATION_MARK, (int)application,
             table);
    return dynamodb_authorize(w, operation, w->name.table, index);
}
