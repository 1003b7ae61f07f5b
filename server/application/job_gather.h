/* job_gather.h: collects the progress of jobs (job_rules.h) from the leaders of their applications.
 *
 * It sends one message to each lane of this node, and then one JOB_PROGRESS request to each other
 * node that may lead a remaining group. The number of messages does not grow with the number of
 * jobs. If a leader is not found, it tries once more; it does not wait for an election. */
#ifndef SLUICE_APPLICATION_JOB_GATHER_H
#define SLUICE_APPLICATION_JOB_GATHER_H

#include "server/application/job_rules.h"

struct lane;

enum {
    JOB_GATHER_GROUPS_MAX = 1000,
    JOB_GATHERS_MAX = 64, /* in flight on a node; they share the node's requests to peers */
};

struct job_gather_options {
    const uint64_t *groups; /* copied; 0 skips a position */
    size_t n;
    bool shards;     /* fill JobStatus.by_shard */
    bool local_only; /* do not send requests to other nodes */
    bool cached_lag; /* the lag may be APPLICATION_TICK_MS old, which costs no measurement */
    const struct caller *caller; /* copied; NULL with local_only */
};

struct job_gather_result {
    bool busy; /* nothing was collected: the caller's share of JOB_GATHERS_MAX is in use */
    /* One for each group, valid during the callback, which may change them. Where no leader has
     * replied, the state is UNKNOWN with the reason, and there are no counts. */
    Sluice__JobStatus **statuses;
    size_t n;
    enum job_callers function_workers;
};

/* Starts on any lane. `done` runs once, on that lane, in a later turn. */
void job_gather(struct lane *l, const struct job_gather_options *o,
                void (*done)(void *arg, const struct job_gather_result *r), void *arg);
/* Returns whether workers poll this node for function calls. Runs on lane 0. */
enum job_callers job_gather_function_workers(const struct lane *zero);

#endif
