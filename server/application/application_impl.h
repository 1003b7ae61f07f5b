/* application_impl.h: what the files of application.h share. */
#ifndef SLUICE_APPLICATION_IMPL_H
#define SLUICE_APPLICATION_IMPL_H

#include "server/application/application.h"
#include "server/application/lease_clock.h"
#include "server/application/leases.h"
#include "server/shard/shard.h"

/* A request of the batch: its message, and what came of it. */
struct asked {
    struct request *r;
    ProtobufCMessage *message;
    int code;
    const char *why;
    struct lease_worker *worker; /* APPLICATION_SYNC */
    uint32_t *codes;             /* APPLICATION_CHECKPOINT */
};

struct application {
    struct shard_above above;
    struct shard *shard;
    uint64_t term;
    struct lease_clock clock;
    uint64_t since_ms; /* not 0: a write failed then, so all leases count as renewed at that time */
    uint64_t full_ms;  /* when there was no room for a write; 0: there always was */
    struct leases *leases; /* NULL: not read yet */
    STAILQ_HEAD(, request) waiting;
    unsigned n_waiting;
    struct asked *batch;
    unsigned n_batch;
    bool busy;  /* the batch is on its way, */
    bool stale; /* and its term has ended */
    struct group_fresh fresh;
    struct items_proposal proposal;
    struct lease_write *writes; /* of the batch */
    unsigned n_writes;
    /* application_lag.c */
    bool lag_busy;
    uint64_t lag_ms; /* when the last round was over; 0: never in this term */
    uint64_t lag_round;
    unsigned lag_next, lag_asked;   /* the next lease of the round; shards that have not answered */
    STAILQ_HEAD(, request) curious; /* wait for the end of the round */
    STAILQ_HEAD(, job_progress_call) job_calls; /* application_job.c: they wait for it, too */
    struct job_cleanup *job_cleanup;            /* application_job.c; NULL: nothing to remove */
};

/* By which leases end, and everything else that is told in ms here. */
uint64_t application_now_ms(struct application *a);

/* Begins a round, if none is on its way. application_lag_done() follows, perhaps at once. */
void application_lag_ask(struct application *a);
void application_lag_done(struct application *a);

/* Returns the application of a running shard with items, and creates it at the first call. */
struct application *application_of(struct shard *s);
/* Loads the table of leases or updates it to the lane's map. Returns false if there is none. */
bool application_prepare(struct application *a);
/* Returns true if the last round of lag measurements ended less than a second ago. */
bool application_lag_is_fresh(const struct application *a);

/* application_job.c */
/* Completes the calls in `job_calls`. */
void application_job_complete_calls(struct application *a);
/* Fills in the job's fields of `out`, if this is a job's application. */
void application_job_stats(struct application *a, struct application_stats *out);
/* Removes the reports on shards that no longer exist. Runs at each tick, on the leader. */
void application_job_cleanup(struct application *a);

/* application_answer.c: answers by what the table says now. */
void application_answer_sync(struct application *a, const struct asked *q);
void application_answer_describe(struct application *a, const struct asked *q);

#endif
