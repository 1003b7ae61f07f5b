/* dynamodb_input.c: checks the members of a request, and names and authorizes its table. */
#include <stdio.h>
#include <string.h>

#include "proto/aws_partition.h"
#include "proto/base.h"
#include "proto/internal_stream.h"
#include "server/access/front_actions.h"
#include "server/access/request_context.h"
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

void dynamodb_set_action(struct dynamodb_request *w, const char *operation, const char *table,
                         const char *index)
{
    char arn[TABLE_ARN_SIZE];
    table_arn(w->c, table, arn);
    snprintf(w->action, sizeof w->action, "dynamodb:%s", operation);
    snprintf(w->resource, sizeof w->resource, "%s%s%.200s", arn, index != NULL ? "/index/" : "",
             index != NULL ? index : "");
}

static bool authorize_action(struct dynamodb_request *w, const struct map_resource *table,
                             const struct request_context *context)
{
    struct call *c = w->c;
    const struct access *access = c->k->lane->access;
    const struct access_question q = {.caller = &c->caller,
                                      .action = w->action,
                                      .resource = w->resource,
                                      .account = c->account,
                                      .carries = table,
                                      .brings = context,
                                      .now_ms = env_wall_ms(c->k->env)};
    char err[ERR_MAX] = "The caller is no longer a user of this cluster.";
    if (access_still(access, &c->caller) && access_allows(access, &q, NULL, err) == 0) {
        return true;
    }
    struct call_right denied = {0};
    snprintf(denied.action, sizeof denied.action, "%s", w->action);
    snprintf(denied.resource, sizeof denied.resource, "%s", w->resource);
    snprintf(denied.account, sizeof denied.account, "%.12s", c->account);
    dynamodb_request_free(w);
    kinesis_denied(c, &denied, err);
    return false;
}

static struct span json_span(const json_t *v)
{
    return (struct span){json_is_string(v) ? json_string_value(v) : "", json_string_length(v)};
}

/* Ignores members that the operation does not use, so that they cannot satisfy a condition. */
static void add_request_tags(const struct dynamodb_request *w, struct request_context *context)
{
    if (dynamodb_word_in(w->c->op->name, "CreateTable TagResource")) {
        const json_t *tags = json_object_get(w->input, "Tags");
        for (size_t i = 0; i < json_array_size(tags); i++) {
            const json_t *tag = json_array_get(tags, i);
            request_context_tag(context, json_span(json_object_get(tag, "Key")),
                                json_span(json_object_get(tag, "Value")));
        }
    } else if (strcmp(w->c->op->name, "UntagResource") == 0) {
        const json_t *keys = json_object_get(w->input, "TagKeys");
        for (size_t i = 0; i < json_array_size(keys); i++) {
            request_context_untag(context, json_span(json_array_get(keys, i)));
        }
    }
}

bool dynamodb_authorize(struct dynamodb_request *w, const json_t *definition)
{
    struct map_tag tags[TAGS_MAX];
    struct map_resource table = {.tags = tags};
    json_t *stored = json_object_get(definition, LEASE_TABLE_TAGS), *value;
    const char *key;
    json_object_foreach(stored, key, value)
    {
        if (table.n_tags < TAGS_MAX) {
            tags[table.n_tags++] =
                (struct map_tag){(char *)(uintptr_t)key, (char *)(uintptr_t)json_span(value).p};
        }
    }
    struct request_context context;
    request_context_init(&context);
    add_request_tags(w, &context);
    request_context_finish(&context);
    bool allowed = authorize_action(w, &table, &context);
    request_context_deinit(&context);
    return allowed;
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
    if (application >= SHORT_NAME_MAX || !stream_name_ok(table)) {
        return dynamodb_fail_invalid(
            w, "TableName must have 1 to 127 characters from a-z A-Z 0-9 _ . -");
    }
    if (resource != NULL && !is_own_account(w->c, name, resource)) {
        dynamodb_fail(w, "AccessDeniedException", "Tables of other accounts cannot be used", NULL);
        return false;
    }
    snprintf(w->name.table, sizeof w->name.table, "%s", table);
    snprintf(w->name.stream, sizeof w->name.stream, "%s%.*s",
             internal_kind_get(INTERNAL_APPLICATION)->prefix, (int)application, table);
    dynamodb_set_action(w, operation, w->name.table, index);
    return authorize_action(w, NULL, &(struct request_context){.tags_pending = true});
}
