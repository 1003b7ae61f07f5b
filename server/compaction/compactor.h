/* Runs a compactor for each shard of a compacted copy that the lane leads (README.md). It also runs
 * on nodes without a Kafka port. */
#ifndef SLUICE_COMPACTOR_H
#define SLUICE_COMPACTOR_H

struct lane;

enum { LIVE_QUERIES_MAX = 4104 }; /* reads of compacted copies that run or wait, per lane */

/* Starts and stops compactors, and updates their gauges. Call it every second. */
void compaction_tick(struct lane *l);
/* Stops all compactors. */
void compaction_close(struct lane *l);

#endif
