/* takeover.h: how far the Kinesis Agent has read, from its database of checkpoints. */
#ifndef SLUICE_AGENT_TAKEOVER_H
#define SLUICE_AGENT_TAKEOVER_H

#include "client/agent/flow.h"
#include "proto/util/err.h"

/* Is there such a database? */
bool takeover_possible(const char *path);
/* Lets flows that have no contents yet go on where it stopped. The database stays as it is. How many files
 * it knew, or -1: it cannot be read, and why says so. */
int takeover(const char *path, struct flow *flows, size_t n, uint64_t now_ms, char why[ERR_MAX]);

#endif
