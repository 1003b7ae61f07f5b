/* mapping_run.h: a mapping that runs: the world of its shards (mapping_shard.h).
 *
 *   mapping.c          the job: settings, start and stop
 *   mapping_held.c     shards as the consumer library gives them, and calls of the function
 *   mapping_keep.c     checkpoints, notes, and windows' states that are too long for a note
 *   mapping_failures.c messages about batches that were given up
 *
 * Everything except a struct job_task runs on the job's loop. */
#ifndef SLUICE_FUNCTIONS_MAPPING_RUN_H
#define SLUICE_FUNCTIONS_MAPPING_RUN_H

#include <stdatomic.h>

#include "client/remote/http.h"
#include "client/worker/functions/mapping_shard.h"
#include "client/worker/job.h"
#include "proto/util/err.h"

struct failures;

struct mapping_run {
    struct job *job;
    const Sluice__JobTaskReply *task;
    struct mapping mapping;
    struct filter *filter;
    struct failures *failures; /* NULL: there is no place for them */
    struct env *loop;
    struct sluice_client *client;
    char *application; /* its hidden stream */
    atomic_bool cancel;
    unsigned posting; /* messages to an address: the job's end waits for them */
};

/* Which function of the consumer waits for its answer. */
enum held_wait { HELD_NOTHING, HELD_STATE, HELD_RECORDS, HELD_END, HELD_SHUTDOWN, HELD_LOST };

struct held;
struct held_call {
    struct job_task work;
    struct held *held;
    uint32_t lane;
    struct mapping_call call;
    struct function_answer answer;
};

/* A shard, as long as this worker has it. */
struct held {
    struct mapping_run *run;
    struct sluice_consumer_shard *consumer;
    struct mapping_shard *shard; /* NULL: it begins, or begins anew */
    struct env_timer timer;
    enum held_wait wait;
    struct sluice_consumer_position checkpoint; /* where it began */
    struct sluice_consumer_records records;     /* of HELD_RECORDS, */
    size_t taken;                               /* so many of them */
    bool end_saving, end_saved;                 /* of HELD_END */
    atomic_bool cancel;                         /* calls end soon */
    unsigned calling;                           /* calls on threads */
    struct held_call calls[MAPPING_LANES_MAX];

    struct keeping *keeping;   /* a save under way; */
    int refused;               /* not 0: it could not begin */
    struct fetching *fetching; /* a window's state on its way */
    uint64_t state_id;         /* of the one that was saved last */
    size_t state_len;
    struct telling *telling[MAPPING_LANES_MAX];
};

/* ---- mapping_held.c ---- */

int held_initialize(struct sluice_consumer_shard *s,
                    const struct sluice_consumer_position *checkpoint);
int held_records(struct sluice_consumer_shard *s, const struct sluice_consumer_records *r);
int held_ended(struct sluice_consumer_shard *s);
int held_shutdown(struct sluice_consumer_shard *s);
int held_lost(struct sluice_consumer_shard *s);
/* Looks soon what is to be done. */
void held_soon(struct held *h);
/* The state that the shard's note names has come; code: or why not. */
void held_state(struct held *h, int code, const char *state, size_t len);

/* ---- mapping_keep.c ---- */

/* Of struct mapping_world. */
void keep_save(void *user, const struct mapping_save *s);
/* Fetches the window's state of that number (0: there is none), and removes others: held_state() follows. */
void keep_fetch(struct held *h, uint64_t id);
/* Tells the shard of a save that could not begin. */
void keep_refused(struct held *h);
/* The shard is left: nobody is told any more. */
void keep_leave(struct held *h);

/* ---- mapping_failures.c ---- */

/* False: `why`. No I/O. */
bool failures_open(struct mapping_run *r, char why[ERR_MAX]);
/* On the loop, before its end. */
void failures_end(struct mapping_run *r);
/* Closes unused connections to an address. Any thread. */
void failures_close_idle(struct mapping_run *r);
void failures_close(struct mapping_run *r);
/* Of struct mapping_world: mapping_shard_failed() follows. */
void failures_tell(void *user, uint32_t lane, const char *message);
void failures_leave(struct held *h);
/* Sends what failures_tell() was given. */
void failures_pump(struct mapping_run *r);

#endif
