/* cloudwatch_operations.c: the handler of each CloudWatch operation, and the lane's totals. */
#include "proto/base.h"
#include "server/aws/endpoint/service.h"
#include "server/aws/query/cloudwatch.h"
#include "server/aws/query/query.h"

void query_metric_sums(const struct kinesis *k, struct metric_sum **to, size_t *n)
{
    metric_sums_copy(k->series, to, n);
}

void query_close(struct kinesis *k)
{
    metric_series_free(k->series);
}

static const struct service_operation operations[] = {
    SERVICE_OPERATION(cloudwatch, GetMetricData, cloudwatch_get),
    SERVICE_OPERATION(cloudwatch, GetMetricStatistics, cloudwatch_get),
    SERVICE_OPERATION(cloudwatch, ListMetrics, cloudwatch_get),
    SERVICE_OPERATION(cloudwatch, PutMetricData, cloudwatch_put),
};

const struct endpoint_service cloudwatch_service = {
    .aws = {.name = "monitoring", .target = "GraniteServiceVersion20100801."},
    .title = "CloudWatch",
    .version = "2010-08-01",
    .xmlns = "http://monitoring.amazonaws.com/doc/2010-08-01/",
    .operations = operations,
    .n_operations = ARRAY_LEN(operations),
};
