/* application.h: requests for an application's group, on the lane of its shard.
 *
 * Requests are taken in batches, one at a time: all that came are played on the table of leases
 * (leases.h), what changed by it is written as one entry, and when that is committed all are answered.
 * If nothing changed, a quorum confirms the leader instead. So no answer rests on what another leader
 * may have changed, and what is in flight is never looked at by the next batch.
 *
 * The table is made from the group's items when the first request comes to a new leader, and thrown
 * away when its term ends or a write fails. */
#ifndef SLUICE_APPLICATION_H
#define SLUICE_APPLICATION_H

#include <stdint.h>

#include "proto/list.h"
#include "server/state/cluster_map.h"
#include "sluice.pb-c.h"

struct lane;
struct request;
struct shard;

enum {
    APPLICATION_TICK_MS = 10000,
    APPLICATION_REQUESTS_MAX = 4000,  /* that wait; beyond: BUSY */
    APPLICATION_CHECKPOINTS_MAX = 500 /* in one request */
};

/* FRAME_APPLICATION_SYNC, _CHECKPOINT, _RESET, _STREAMS and FRAME_APPLICATION; r->message has the message. */
void application_request(struct shard *s, struct request *r);

/* Every APPLICATION_TICK_MS, for metrics: applications that this lane leads look how far they are behind. */
void application_tick(struct lane *l);

/* A request for a job's progress (job_rules.h). The caller keeps it until `done` has run. */
struct job_progress_call {
    STAILQ_ENTRY(job_progress_call) next;
    bool shards;    /* fill JobStatus.by_shard */
    bool fresh_lag; /* the lag must be at most a second old; otherwise that of the last tick */
    /* Takes ownership of `progress`, which is NULL unless this replica leads a job's group. */
    void (*done)(struct job_progress_call *call, Sluice__JobStatus *progress);
};
/* Computes the progress of the job whose application is `s`. `done` may run inside this call. */
void application_job_progress(struct shard *s, struct job_progress_call *call);

struct application_stats {
    char name[NAME_MAX_LEN + 1], account[16];
    uint64_t workers;
    uint64_t held, free;      /* shards that a worker has; that one could have, but none does */
    uint64_t records, millis; /* behind: of all shards; of the one that is most behind */
    /* A job's progress, without its reason and counts; see job_status_complete_stats(). */
    Sluice__JobKind job_kind; /* JOB_NONE: it is no job, or its status is unknown */
    Sluice__JobStatus job;
};
/* Of each application that this lane leads: malloc'ed, *n of them. */
struct application_stats *application_stats(struct lane *l, size_t *n);

#endif
