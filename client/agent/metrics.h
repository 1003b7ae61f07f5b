/* metrics.h: what the agent does, as text for Prometheus. */
#ifndef SLUICE_AGENT_METRICS_H
#define SLUICE_AGENT_METRICS_H

#include "client/agent/flow.h"

void metrics_print(struct flow *flows, size_t n, struct strbuf *out);
/* Bytes in the files of a flow that are not in its stream yet. */
uint64_t flow_behind(const struct flow *f);

#endif
