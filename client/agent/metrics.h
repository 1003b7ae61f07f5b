/* metrics.h: the agent's metrics in the Prometheus text format. */
#ifndef SLUICE_AGENT_METRICS_H
#define SLUICE_AGENT_METRICS_H

#include "client/agent/retained.h"

void metrics_print(struct flow *flows, size_t n, const struct retained_entries *retained,
                   struct strbuf *out);
/* Returns the number of bytes in the flow's files that are not yet stored in its stream. */
uint64_t flow_lag_bytes(const struct flow *f);

#endif
