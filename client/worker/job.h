/* job.h: what a worker runs. Each kind of job (deliveries, mappings, queries) is a `struct job_kind`.
 *
 * The worker asks the cluster which jobs there are, opens a client for each that acts with the rights of
 * the job's owner, and starts it. A job that changed, paused or went is stopped, and started anew. What a
 * job keeps it keeps in the cluster, so it can end anywhere at any time and go on elsewhere. */
#ifndef SLUICE_WORKER_JOB_H
#define SLUICE_WORKER_JOB_H

#include "client/consumer/consumer.h"
#include "client/worker/thread_pool.h"
#include "proto/util/err.h"
#include "storage/env.h"

struct job; /* the worker's side of a running job */
struct memory;

struct job_kind {
    Sluice__JobKind kind;
    const char *noun; /* "delivery": in names of hidden streams, metrics and logs */
    unsigned tasks_max; /* limit of concurrent tasks of one job; see job_submit_task() */
    /* These run one at a time on a shared thread. Only `start` may wait for the network. */
    /* Starts the job. `task` stays valid until `close`. Returns NULL and fills `why` if the job
     * cannot run; it is then retried. */
    void *(*start)(struct job *j, const Sluice__JobTaskReply *task, char why[ERR_MAX]);
    /* Optional. Closes connections and processes that were not used since the previous call, which
     * was JOB_IDLE_MS ago. */
    void (*release_idle)(void *running);
    /* Optional. Begins to stop, before the job's consumer releases its shards. */
    void (*stop)(void *running);
    /* Aborts the work in flight. Called, possibly repeatedly, once stopping has taken 20 s. */
    void (*cancel)(void *running);
    /* Optional. Polled after the consumer has ended, until it returns true: nothing is running. */
    bool (*drain)(void *running);
    /* Frees `running`. The job's client is already closed. */
    void (*close)(void *running);
};
enum { JOB_IDLE_MS = 10000 };
extern const struct job_kind job_delivery, job_functions, job_mapping, job_query;

/* Returns the event loop that the job shares with others. Nothing may block on it. */
struct env *job_get_loop(const struct job *j);
/* Returns the job's client, which has its owner's permissions. Use it on the job's loop only. */
struct sluice_client *job_get_client(const struct job *j);
/* Calls run(arg) on the job's loop and returns its result. Blocks; not for use on a loop. */
int job_run_on_loop(struct job *j, int (*run)(void *arg), void *arg);

struct job_reply {
    ProtobufCMessage *message;       /* the caller frees it; NULL after an error */
    char reason[SLUICE_MESSAGE_MAX]; /* of an error; may be empty */
};
/* Like sluice_request(), with the job's client. Blocks; not for use on a loop. */
int job_request(struct job *j, enum frame_kind kind, const ProtobufCMessage *message,
                const struct sluice_call_options *o, struct job_reply *reply);

/* Blocking work. The submitter sets `run` and `done`. */
struct job_task {
    void (*run)(struct job_task *t); /* on a shared thread */
    env_msg_cb done;                 /* afterwards on the job's loop, with `msg` */
    struct env_msg msg;
    struct job *job;
    struct thread_task thread;
    STAILQ_ENTRY(job_task) next;
};
/* Runs the task, or queues it while the job has tasks_max running. On the job's loop. */
void job_submit_task(struct job *j, struct job_task *t);
/* Runs a task on a shared thread, outside that limit and without a callback. Any thread. */
void job_submit_thread_task(struct job *j, struct thread_task *t);

/* See struct consumer_host. */
struct job_consumer_options {
    bool blocking; /* the consumer's functions run as tasks instead of on the loop */
    bool (*is_idle)(const struct sluice_consumer_shard *s);
    const char *registered, *from_horizon;
};
/* Takes over a consumer that was just opened with the job's client and with job_on_consumer_ended
 * as its `ended`. The worker ends and closes it. On the job's loop. */
void job_host_consumer(struct job *j, struct sluice_consumer *c,
                       const struct job_consumer_options *o);
void job_on_consumer_ended(struct sluice_consumer *c, int code, const char *message, void *user);
/* Charges the consumer's prefetched records to the worker's memory limit. On the job's loop. */
void job_count_prefetched(struct job *j);

/* Returns the options for a separate client of the job. Close such a client when it is idle. */
const struct sluice_client_options *job_client(const struct job *j);
/* The name of its application, "delivery:logs". */
const char *job_application(const struct job *j);
/* This worker's name in lists and logs. */
const char *job_worker(const struct job *j);
/* The bound for records in memory, which all jobs share. */
struct memory *job_memory(struct job *j);
/* How long the job's source keeps records; 0: not known yet. Any thread. */
uint64_t job_retention_ms(const struct job *j);
/* A delivery as it was when it had that version; NULL: nobody knows it any more. Valid until stop. Any thread. */
const Sluice__JobInfo *job_version(const struct job *j, uint64_t version);
/* It cannot go on by itself: it is stopped soon, and started anew after a pause. Any thread. */
void job_fail(struct job *j, const char *why);

/* For `sluice NOUN logs`, and the worker's own log. Any thread; 50 lines may come at once, and 10 a second on the long run; more are counted and left out. */
void job_log(struct job *j, const char *format, ...) __attribute__((format(printf, 2, 3)));
/* What `sluice NOUN describe` shows of a shard. Any thread; the worker saves it within a second when the state, records_in or records_out changes, else every 10 s.
 * Counts are since this worker has the shard: what was counted before is added. */
void job_tell(struct job *j, const uint8_t stream_id[16], uint32_t shard,
              const Sluice__JobState *state);
/* The same for the last time: the shard is another worker's now, or has ended. Its trouble ends with it: the next worker finds out by itself. */
void job_leave(struct job *j, const uint8_t stream_id[16], uint32_t shard,
               const Sluice__JobState *state);

#endif
