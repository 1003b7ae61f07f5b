/* traffic_metrics.h: the Prometheus metrics of users and accounts. */
#ifndef SLUICE_TRAFFIC_METRICS_H
#define SLUICE_TRAFFIC_METRICS_H

#include "proto/util/strbuf.h"

struct traffic_row;

/* Appends the metrics of the first `max` users and the first `max` accounts in `rows`. */
void traffic_metrics_print(const struct traffic_row *rows, size_t n, size_t max,
                           struct strbuf *out);

#endif
