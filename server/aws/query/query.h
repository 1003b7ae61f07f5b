/* query.h: the parts of STS and CloudWatch that AWS's Kinesis tools and libraries call. Requests
 * enter through service_dispatch() (server/aws/endpoint/service.h). */
#ifndef SLUICE_QUERY_H
#define SLUICE_QUERY_H

#include "server/aws/query/metric_series.h"

struct kinesis;

/* Appends this lane's PutMetricData totals to *to, as metric_sums_copy() does. Call it on the
 * lane's thread. */
void query_metric_sums(const struct kinesis *k, struct metric_sum **to, size_t *n);

#endif
