/* cloudwatch.h: the CloudWatch operations. The caller keeps ownership of the body, which parsing
 * overwrites. */
#ifndef SLUICE_CLOUDWATCH_H
#define SLUICE_CLOUDWATCH_H

#include "server/aws/endpoint/call.h"

void cloudwatch_put(struct call *c, char *body, size_t n); /* PutMetricData */
void cloudwatch_get(struct call *c, char *body,
                    size_t n); /* GetMetricData, GetMetricStatistics, ListMetrics */

#endif
