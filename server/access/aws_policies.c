/* See aws_policies.h. */
#include "server/access/aws_policies.h"

#include <stdlib.h>

#include "proto/base.h"
#include "proto/util/strbuf.h"

#define ALLOW(members) "{\"Effect\":\"Allow\"," members "}"
#define ALL_BUT_ADMINISTRATION ALLOW("\"NotAction\":[\"iam:*\",\"sluice:*\"],\"Resource\":\"*\"")
#define PASS_TO_LAMBDA \
    ALLOW("\"Action\":\"iam:PassRole\",\"Resource\":\"*\",\"Condition\":" \
          "{\"StringEquals\":{\"iam:PassedToService\":\"lambda.amazonaws.com\"}}")
#define PASS_ANALYTICS_ROLES \
    ALLOW("\"Action\":\"iam:PassRole\"," \
          "\"Resource\":\"arn:aws:iam::*:role/service-role/kinesis-analytics*\"")
#define READ_FUNCTION_LOGS \
    ALLOW("\"Action\":[\"logs:DescribeLogStreams\",\"logs:GetLogEvents\"," \
          "\"logs:FilterLogEvents\"],\"Resource\":\"arn:aws:logs:*:*:log-group:/aws/lambda/*\"")
#define WRITE_INSIGHTS \
    ALLOW("\"Action\":[\"logs:CreateLogStream\",\"logs:PutLogEvents\"]," \
          "\"Resource\":\"arn:aws:logs:*:*:log-group:/aws/lambda-insights:*\"")
#define DYNAMODB_RELATED_READS \
    "cloudwatch:GetMetricData cloudwatch:GetMetricStatistics cloudwatch:ListMetrics iam:GetRole " \
    "iam:ListRoles kinesis:DescribeStream kinesis:DescribeStreamSummary kinesis:ListStreams " \
    "kms:DescribeKey kms:ListAliases lambda:GetFunctionConfiguration " \
    "lambda:ListEventSourceMappings lambda:ListFunctions"
#define ALL_OF_CLOUDWATCH "cloudwatch:* logs:* iam:GetPolicy iam:GetPolicyVersion iam:GetRole"

const struct aws_policy aws_policies[] = {
    {"/", "AWSKeyManagementServicePowerUser",
     "kms:CreateAlias kms:CreateKey kms:DeleteAlias kms:Describe* kms:GenerateRandom kms:Get* "
     "kms:List* kms:TagResource kms:UntagResource iam:ListRoles iam:ListUsers",
     NULL},
    {"/service-role/", "AWSLambdaBasicExecutionRole",
     "logs:CreateLogGroup logs:CreateLogStream logs:PutLogEvents", NULL},
    {"/service-role/", "AWSLambdaDynamoDBExecutionRole",
     "dynamodb:DescribeStream dynamodb:GetRecords dynamodb:GetShardIterator dynamodb:ListStreams "
     "logs:CreateLogGroup logs:CreateLogStream logs:PutLogEvents",
     NULL},
    {"/service-role/", "AWSLambdaENIManagementAccess",
     "ec2:CreateNetworkInterface ec2:DescribeNetworkInterfaces ec2:DeleteNetworkInterface "
     "ec2:AssignPrivateIpAddresses ec2:UnassignPrivateIpAddresses",
     NULL},
    {"/", "AWSLambdaExecute", "logs:* s3:GetObject s3:PutObject", NULL},
    {"/service-role/", "AWSLambdaKinesisExecutionRole",
     "kinesis:DescribeStream kinesis:DescribeStreamSummary kinesis:GetRecords "
     "kinesis:GetShardIterator kinesis:ListShards kinesis:ListStreams kinesis:SubscribeToShard "
     "logs:CreateLogGroup logs:CreateLogStream logs:PutLogEvents",
     NULL},
    {"/service-role/", "AWSLambdaRole", "lambda:InvokeFunction", NULL},
    {"/service-role/", "AWSLambdaSQSQueueExecutionRole",
     "sqs:ReceiveMessage sqs:DeleteMessage sqs:GetQueueAttributes logs:CreateLogGroup "
     "logs:CreateLogStream logs:PutLogEvents",
     NULL},
    {"/service-role/", "AWSLambdaVPCAccessExecutionRole",
     "ec2:CreateNetworkInterface ec2:DescribeNetworkInterfaces ec2:DeleteNetworkInterface "
     "ec2:AssignPrivateIpAddresses ec2:UnassignPrivateIpAddresses logs:CreateLogGroup "
     "logs:CreateLogStream logs:PutLogEvents",
     NULL},
    {"/", "AWSLambda_FullAccess",
     "lambda:* cloudwatch:GetMetricData cloudwatch:ListMetrics kms:DescribeKey kms:ListAliases "
     "logs:DescribeLogGroups iam:GetPolicy iam:GetPolicyVersion iam:GetRole iam:GetRolePolicy "
     "iam:ListAttachedRolePolicies iam:ListRolePolicies iam:ListRoles",
     READ_FUNCTION_LOGS "," PASS_TO_LAMBDA},
    {"/", "AWSLambda_ReadOnlyAccess",
     "lambda:Get* lambda:List* cloudwatch:GetMetricData cloudwatch:ListMetrics kms:ListAliases "
     "logs:DescribeLogGroups iam:GetPolicy iam:GetPolicyVersion iam:GetRole iam:GetRolePolicy "
     "iam:ListAttachedRolePolicies iam:ListRolePolicies iam:ListRoles",
     READ_FUNCTION_LOGS},
    {"/", "AWSXRayDaemonWriteAccess",
     "xray:PutTraceSegments xray:PutTelemetryRecords xray:GetSamplingRules xray:GetSamplingTargets "
     "xray:GetSamplingStatisticSummaries",
     NULL},
    {"/", "AWSXrayWriteOnlyAccess",
     "xray:PutTraceSegments xray:PutTelemetryRecords xray:GetSamplingRules xray:GetSamplingTargets "
     "xray:GetSamplingStatisticSummaries",
     NULL},
    {"/", "AdministratorAccess", "*", NULL},
    {"/", "AmazonDynamoDBFullAccess",
     "dynamodb:* lambda:CreateEventSourceMapping lambda:CreateFunction "
     "lambda:DeleteEventSourceMapping lambda:DeleteFunction " DYNAMODB_RELATED_READS,
     NULL},
    {"/", "AmazonDynamoDBReadOnlyAccess",
     "dynamodb:BatchGetItem dynamodb:Describe* dynamodb:List* dynamodb:GetItem dynamodb:Query "
     "dynamodb:Scan dynamodb:GetResourcePolicy " DYNAMODB_RELATED_READS,
     NULL},
    {"/", "AmazonKinesisAnalyticsFullAccess",
     "kinesisanalytics:* kinesis:CreateStream kinesis:DeleteStream kinesis:PutRecord "
     "kinesis:PutRecords kinesis:DescribeStream kinesis:ListStreams "
     "firehose:DescribeDeliveryStream firehose:ListDeliveryStreams cloudwatch:GetMetricStatistics "
     "cloudwatch:ListMetrics logs:GetLogEvents iam:ListPolicyVersions iam:ListRoles",
     PASS_ANALYTICS_ROLES},
    {"/", "AmazonKinesisAnalyticsReadOnly",
     "kinesisanalytics:Describe* kinesisanalytics:Get* kinesisanalytics:List* "
     "kinesis:DescribeStream kinesis:ListStreams firehose:DescribeDeliveryStream "
     "firehose:ListDeliveryStreams cloudwatch:GetMetricStatistics cloudwatch:ListMetrics "
     "logs:GetLogEvents iam:ListPolicyVersions iam:ListRoles",
     NULL},
    {"/", "AmazonKinesisFirehoseFullAccess", "firehose:*", NULL},
    {"/", "AmazonKinesisFirehoseReadOnlyAccess", "firehose:Describe* firehose:List*", NULL},
    {"/", "AmazonKinesisFullAccess", "kinesis:*", NULL},
    {"/", "AmazonKinesisReadOnlyAccess", "kinesis:Get* kinesis:List* kinesis:Describe*", NULL},
    {"/", "AmazonOpenSearchServiceFullAccess", "es:*", NULL},
    {"/", "AmazonS3FullAccess", "s3:*", NULL},
    {"/", "AmazonS3ReadOnlyAccess", "s3:Get* s3:List* s3:Describe*", NULL},
    {"/", "AmazonSNSFullAccess", "sns:*", NULL},
    {"/", "AmazonSQSFullAccess", "sqs:*", NULL},
    {"/", "CloudWatchFullAccess", ALL_OF_CLOUDWATCH, NULL},
    {"/", "CloudWatchFullAccessV2", ALL_OF_CLOUDWATCH, NULL},
    {"/", "CloudWatchLambdaInsightsExecutionRolePolicy", "logs:CreateLogGroup", WRITE_INSIGHTS},
    {"/", "CloudWatchLogsFullAccess", "logs:*", NULL},
    {"/", "CloudWatchLogsReadOnlyAccess",
     "logs:Describe* logs:Get* logs:List* logs:FilterLogEvents", NULL},
    {"/", "CloudWatchReadOnlyAccess",
     "cloudwatch:Describe* cloudwatch:Get* cloudwatch:List* logs:Describe* logs:Get* logs:List* "
     "logs:FilterLogEvents",
     NULL},
    {"/", "IAMFullAccess", "iam:*", NULL},
    {"/", "IAMReadOnlyAccess", "iam:Get* iam:List*", NULL},
    {"/", "PowerUserAccess", "iam:ListRoles", ALL_BUT_ADMINISTRATION},
};
const size_t aws_policy_count = ARRAY_LEN(aws_policies);

static int compare_policy_name(const void *name, const void *policy)
{
    return strcmp(name, ((const struct aws_policy *)policy)->name);
}

const struct aws_policy *aws_policy_find(const char *name)
{
    return bsearch(name, aws_policies, aws_policy_count, sizeof *aws_policies, compare_policy_name);
}

char *aws_policy_format(const struct aws_policy *p)
{
    struct strbuf b = {0};
    strbuf_puts(&b,
                "{\"Version\":\"2012-10-17\",\"Statement\":[{\"Effect\":\"Allow\",\"Action\":[\"");
    for (const char *c = p->actions; *c != '\0'; c++) {
        if (*c == ' ') {
            strbuf_puts(&b, "\",\"");
        } else {
            strbuf_putc(&b, *c);
        }
    }
    strbuf_puts(&b, "\"],\"Resource\":\"*\"}");
    if (p->more != NULL) {
        strbuf_printf(&b, ",%s", p->more);
    }
    strbuf_puts(&b, "]}");
    return strbuf_detach(&b);
}
