/* See front_actions.h. */
#include "server/access/front_actions.h"

#include "proto/aws_partition.h"
#include "proto/job.h"
#include "proto/lease_table.h"

#define USE(name) (1u << FRONT_USE_##name)
#define TABLE_CHANGE (USE(TABLE_READ) | USE(TABLE_WRITE))

static const struct {
    const char *action;
    unsigned uses;
} actions[] = {
    {"dynamodb:DescribeTable", USE(TABLE_READ)},
    {"dynamodb:GetItem", USE(TABLE_READ)},
    {"dynamodb:Query", USE(TABLE_READ)},
    {"dynamodb:Scan", USE(TABLE_READ)},
    {"dynamodb:BatchGetItem", USE(TABLE_READ)},
    {"dynamodb:DescribeContinuousBackups", USE(TABLE_READ)},
    {"dynamodb:DescribeTimeToLive", USE(TABLE_READ)},
    {"dynamodb:ListTables", USE(TABLE_READ)},
    {"dynamodb:ListTagsOfResource", USE(TABLE_READ)},
    {"dynamodb:BatchWriteItem", TABLE_CHANGE},
    {"dynamodb:DeleteTable", TABLE_CHANGE},
    {"dynamodb:TagResource", TABLE_CHANGE},
    {"dynamodb:UntagResource", TABLE_CHANGE},
    {"dynamodb:UpdateContinuousBackups", TABLE_CHANGE},
    {"dynamodb:UpdateTimeToLive", TABLE_CHANGE},
    {"dynamodb:ConditionCheckItem", TABLE_CHANGE}, /* a version check is a kind of write */
    {"dynamodb:CreateTable", TABLE_CHANGE | USE(CREATE)},
    {"dynamodb:DeleteItem", TABLE_CHANGE},
    {"dynamodb:PutItem", TABLE_CHANGE},
    {"dynamodb:UpdateItem", TABLE_CHANGE},
    {"dynamodb:UpdateTable", TABLE_CHANGE},
    {"kinesisanalytics:StartApplication", USE(POLL) | USE(RESET)},
    {"kinesisanalytics:StopApplication", USE(POLL)},
};

size_t front_table_application(const char *table, size_t len)
{
    static const char *const suffixes[] = {LEASE_TABLE_SUFFIXES};
    for (size_t i = 1; i < ARRAY_LEN(suffixes); i++) {
        size_t n = strlen(suffixes[i]);
        if (len > n && memcmp(table + len - n, suffixes[i], n) == 0) {
            return len - n;
        }
    }
    return len;
}

/* Returns true if q->resource is a table, or a table's index, in the application q->stream. */
static bool table_is_in_application(const struct rights *r, const struct front_request *q)
{
    char start[RIGHTS_ARN_MAX];
    int n = snprintf(start, sizeof start, "arn:%s:dynamodb:%.64s:%s:table/",
                     aws_partition(r->region), r->region, q->account);
    if (strncmp(q->resource, start, (size_t)n) != 0) {
        return false;
    }
    const char *table = q->resource + n, *application = q->stream + 1;
    if (strcmp(q->action, "dynamodb:ListTables") == 0) {
        return strcmp(table, "*") == 0;
    }
    size_t len = front_table_application(table, strcspn(table, "/"));
    return strlen(application) == len && memcmp(application, table, len) == 0;
}

bool front_action_allows(const struct rights *r, const struct front_request *q)
{
    size_t i = 0;
    while (i < ARRAY_LEN(actions) && strcmp(actions[i].action, q->action) != 0) {
        i++;
    }
    if (i == ARRAY_LEN(actions) || (actions[i].uses & 1u << q->use) == 0 ||
        q->stream[0] != APPLICATION_MARK) {
        return false;
    }
    const char *job;
    Sluice__JobKind kind = job_split(q->stream + 1, &job);
    if (q->use == FRONT_USE_POLL || q->use == FRONT_USE_RESET) {
        return kind == SLUICE__JOB_KIND__QUERY &&
               rights_on_job(r, q->caller, q->action, q->account, (int)kind, job, NULL) == 0;
    }
    const struct access_question question = {.caller = q->caller,
                                             .action = q->action,
                                             .resource = q->resource,
                                             .account = q->account,
                                             .now_ms = r->now_ms};
    return kind == SLUICE__JOB_KIND__JOB_NONE && table_is_in_application(r, q) &&
           access_allows(r->access, &question, NULL, NULL) == 0;
}
