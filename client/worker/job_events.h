/* job_events.h: buffers the events that a job writes to log groups, and stores them in the
 * background. An event is stored, or else counted and reported as lost. */
#ifndef SLUICE_WORKER_JOB_EVENTS_H
#define SLUICE_WORKER_JOB_EVENTS_H

#include "client/worker/job.h"

struct log_queue;

/* Returns the job's queue for a log group. It lives as long as the job. Thread-safe. */
struct log_queue *job_events_get_queue(struct job *j, const char *group, bool creates_group);
/* Adds an event with the current time. Invalid UTF-8 becomes question marks. If the queue is full,
 * it waits as long as the cluster accepts events quickly. Does nothing until the cluster supports
 * log groups. Thread-safe, but not for use on a loop. */
void log_queue_add(struct log_queue *q, const char *stream, const char *message, size_t len);

struct job_event_totals {
    uint64_t stored, lost;
    const struct atomic_pool *buffered; /* bytes */
};
/* Returns the totals of all jobs since the worker started. */
struct job_event_totals job_events_get_totals(void);

/* ---- for the job's life cycle ---- */

void job_events_open(struct job *j);
/* Allows writes, once the job's client is open. */
void job_events_start(struct job *j);
/* Starts the writes that are due. Does not block. */
void job_events_poll(struct job *j, uint64_t now_ms);
/* Tries for some seconds to store all events, before the job's client is closed. */
void job_events_stop(struct job *j);
void job_events_close(struct job *j);

#endif
