/* job_metrics.h: sums a job's CloudWatch measurements by minute, and sends them to a node. */
#ifndef SLUICE_WORKER_JOB_METRICS_H
#define SLUICE_WORKER_JOB_METRICS_H

#include "client/worker/job.h"
#include "proto/job_meters.h"

/* Adds a sample, which must not be negative. See JobMetric for `variant`. Thread-safe. */
void job_metrics_add(struct job *j, enum job_meter meter, const char *variant, double value);
/* Returns how many samples of all jobs may not have reached a node since the worker started. */
uint64_t job_metrics_count_lost(void);

/* ---- for the job's life cycle ---- */

void job_metrics_open(struct job *j);
bool job_metrics_are_due(struct job *j, uint64_t now_ms);
/* Sends the samples, if there are any. Blocks. */
void job_metrics_send(struct job *j);
void job_metrics_close(struct job *j);

#endif
