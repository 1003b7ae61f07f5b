/* query.h: STS and CloudWatch, as far as AWS's tools and libraries call them on their way to Kinesis. Its calls come by query_front() (server/aws/endpoint/call.h). */
#ifndef SLUICE_QUERY_H
#define SLUICE_QUERY_H

#include "server/aws/query/metric_series.h"

struct kinesis;

/* Copies what PutMetricData brought to this lane's endpoint, as metric_sums_copy() does. On the lane's thread. */
void query_metric_sums(const struct kinesis *k, struct metric_sum **to, size_t *n);

#endif
