/* worker.h: what the files of sluice-worker share.
 *
 *   main.c       settings and signals
 *   worker.c     reads the cluster's list of jobs
 *   scheduler.c  starts and stops this worker's share of them
 *   job.c        the life cycle of one job
 *   job_loop.c   shared event loops, and each job's client
 *   job_consumer.c  a job's consumer on those loops
 *   job_items.c  its states and log lines, as items of its application
 *   job_log.c    buffers and trims those log lines
 *   job_versions.c  its settings by their version, as items too
 *   metrics.c    the port for Prometheus */
#ifndef SLUICE_WORKER_IMPL_H
#define SLUICE_WORKER_IMPL_H

#include <pthread.h>
#include <stdatomic.h>
#include <sys/queue.h>

#include "client/consumer/consumer_host.h"
#include "client/worker/clock.h"
#include "client/worker/job.h"
#include "client/worker/job_log.h"
#include "client/worker/log.h"
#include "client/worker/memory.h"
#include "client/worker/placement.h"
#include "client/worker/s3_connection.h"
#include "client/worker/settings.h"
#include "proto/util/err.h"

enum { WORKER_LOOPS_MAX = 8, JOB_SAVE_MS = 10000 };

/* What the running tasks from nodes hold (work_pools.c). */
enum work_pool { POOL_TASKS, POOL_PAYLOADS, POOL_STATEMENTS, POOL_CHECKS, POOL_TESTS, WORK_POOLS };

/* A job that is to run on some workers. */
struct job_spec {
    const struct job_kind *kind;
    char account[16], name[72];
    uint8_t id[16];
    uint64_t version;
    uint32_t workers; /* how many workers run it; 0: all */
    bool open;        /* the scheduler has a struct job of this name */
    struct tenant_key tenant;
};

/* A delivery of direct puts, running or not, for which delivery_appends_unasked() holds. */
struct appending_delivery {
    char account[16], name[72];
    bool can_mirror;
};

struct job_catalog {
    struct job_spec *specs; /* sorted by job_spec_compare() */
    size_t n;
    struct appending_delivery *appending;
    size_t n_appending;
    uint64_t map_version;        /* 0: no list has been received yet */
    uint64_t newest_map_version; /* of any page of the list */
    bool shared_connections;
};

struct job_loop {
    struct env *env;
    struct sluice_client *shared; /* the connections of the loop's jobs; opened on first use */
    struct env_msg stop;
    unsigned n_jobs; /* used by the scheduler only */
};

struct worker {
    const struct worker_settings *settings;
    struct sluice_client_options client;
    struct s3_role s3_role;
    struct worker_memory memory;
    struct schema_cache *schemas; /* schemas/schema_cache.h */
    char name[128];
    struct env *root;
    struct job_loop loops[WORKER_LOOPS_MAX];
    unsigned n_loops;
    struct thread_pool *processing;   /* records, calls of functions */
    struct thread_pool *housekeeping; /* starting, saving state, stopping */
    pthread_t scheduler;
    size_t unshared_jobs_max; /* limit of jobs while each needs its own connections */
    pthread_mutex_t lock;     /* protects the next four lines */
    LIST_HEAD(, job) jobs;
    size_t n_jobs, n_refused;
    struct job_catalog catalog;
    unsigned older_lists; /* lists of jobs in a row that were older than the catalog */
    int list_error;       /* of the last request for the list of jobs */
    uint64_t clock_warning_due_ms;
    struct placement placement;
    atomic_uint live_workers;
    atomic_uint_fast64_t child_cpu_ms; /* that the processes of its jobs have used */
    atomic_bool closing;
    atomic_uint failed_requests;  /* consecutive ones of job_request() that reached no leader */
    atomic_uint_fast64_t changes; /* number of times that the list of jobs has changed */
    atomic_bool connected;
    atomic_int_fast64_t clock_behind_ms; /* behind the nodes' clocks; 0 while they roughly agree */
    struct atomic_pool work_pools[WORK_POOLS];
    atomic_uint_fast64_t statements_done, statements_failed;
};

/* The most recently reported status of one shard of a job. */
struct job_shard_status {
    uint8_t stream_id[16];
    uint32_t shard;
    /* `now`: status and counters since this worker acquired the shard; `base`: earlier counters */
    Sluice__JobState now, base;
    char reason[640];
    char *blocked;                  /* allocated, or NULL; the shard is stuck while it is set */
    uint64_t blocked_ms;            /* when it began */
    char *waits_for;                /* allocated, or NULL; now.waits_for points to it */
    Sluice__JobRecord stuck_record; /* now.stuck_record points to it, or is NULL */
    char stuck_sequence[SEQNO_TEXT_MAX];
    bool loaded;   /* `base` has been loaded from the cluster */
    bool released; /* the worker has released the shard; the entry is freed once it is saved */
    bool urgent, dirty;
    uint64_t saved_ms, saved_rows_waiting;
};

struct job_items {
    pthread_mutex_t lock;
    struct job_shard_status **statuses;
    size_t n_statuses, cap;
    Sluice__JobState past; /* summed counters of released shards */
};

/* The unavailable schema that a job's status names. */
struct job_outage {
    const Sluice__Connection *registry; /* in the job's task */
    uint32_t id;
    uint64_t seen_ms; /* of the last failed lookup; 0: there is no outage */
};

struct job {
    LIST_ENTRY(job) others;
    struct worker *worker;
    const struct job_kind *kind;
    char account[16], name[72], application[96], task[96];
    uint8_t id[16];
    /* The newest version that it has listed or fetched, and the newest that the catalog has listed.
     * Both are written with the worker's lock. */
    uint64_t version, listed_version;
    uint64_t map_version; /* of the catalog in which it was found */
    bool shared_connections;
    struct sluice_client_options client;

    struct job_loop *loop;
    struct sluice_client *handle;     /* NULL between runs */
    struct sluice_consumer *consumer; /* this and the next four: on the loop only */
    struct consumer_host host;
    atomic_size_t prefetched;
    STAILQ_HEAD(, job_task) queued_tasks;
    unsigned running_tasks;
    atomic_uint_fast64_t heartbeat_ms; /* the consumer's latest; 0: there is no consumer */

    struct job_run *run; /* private to job.c */
    atomic_bool stop, failed, restart;
    atomic_uint unmet_demand; /* from job_fail_for_capacity() until the next start */
    /* The unmet demand also counts early in the next start, which may fail for the same reason. */
    atomic_uint retry_demand;
    atomic_uint_fast64_t retry_demand_until_ms;
    /* it only finishes its calls, and its next version may start; see job_kind.overlaps */
    atomic_bool superseded;
    atomic_bool unhealthy; /* it has failed here and has not recovered yet */
    pthread_mutex_t lock;  /* protects `err`, `outage` and `access` */
    char err[ERR_MAX];
    struct job_outage outage;
    ProtobufCBinaryData access; /* an encoded FunctionAccess; see job_credentials.h */
    atomic_uint_fast64_t retention_ms, engine_bytes;
    atomic_uint memory_percent, demand, engine_threads; /* see struct job_capacity */
    atomic_bool source_is_compacted, source_never_expires;
    atomic_int_fast64_t only_source_shard; /* 1 + the result of job_get_only_source_shard() */
    struct job_items items;
    struct job_log log;
    struct job_events *events;   /* job_events.h */
    struct job_metrics *metrics; /* job_metrics.h */
    atomic_uint feature_level;   /* the cluster's, as of the last fetched task */
    /* stored versions of a delivery's settings, loaded while the job runs */
    Sluice__JobInfo **versions;
    size_t n_versions;
    struct memory memory; /* has the tenant of the job */
};

/* worker.c */
void worker_open(struct worker *w, const struct worker_settings *s);
/* Reads the list of jobs and passes it to the scheduler. */
void worker_sync_jobs(struct worker *w, struct sluice *s);
/* Stops all jobs in parallel, and returns when they have finished. */
void worker_stop(struct worker *w);
void worker_close(struct worker *w);

/* scheduler.c */
int job_spec_compare(const void *a, const void *b);
/* The thread's function; `arg` is the worker. Returns once it is closing and has no jobs. */
void *scheduler_run(void *arg);
/* Fills in this worker's announcement. The caller frees m->declined. Any thread. */
void scheduler_fill_presence(struct worker *w, Sluice__WorkerPresence *m);
/* Passes a node's reply to an announcement to the placement. Any thread. */
void scheduler_update_peers(struct worker *w, const Sluice__Work *m);

/* job.c: for the scheduler. None of these blocks. */
struct job *job_open(struct worker *w, const struct job_spec *spec);
void job_stop(struct job *j);
/* Returns true if the current run has to end. Thread-safe. */
bool job_must_stop(const struct job *j);
/* Submits the job's next step if it is due. Returns false once the job has ended. */
bool job_poll(struct job *j, uint64_t now_ms);
/* Returns true if another worker should run the job in addition to this one. Any thread. */
bool job_is_failing(const struct job *j, uint64_t now_ms);
void job_close(struct job *j);
/* Returns the task with which the job was started. Any thread, from `start` until `close`. */
const Sluice__JobTaskReply *job_get_task(const struct job *j);

/* schemas/job_schemas.c: removes an outage from the job's status unless the job still waits. */
void job_outage_expire(struct job *j, bool at_once);

/* job_loop.c */
void job_loops_open(struct worker *w);
void job_loops_close(struct worker *w);
/* Open and close j->handle; both block. job_connect() returns 0 or an error. */
int job_connect(struct job *j);
void job_disconnect(struct job *j);

/* job_consumer.c: makes the consumer release its shards. Returns true once it has ended. */
bool job_end_consumer(struct job *j);

/* job_items.c */
void job_items_open(struct job *j);
void job_items_close(struct job *j);
/* Shows a shard as stuck on a failing read, whatever its job reports, until `message` is NULL. */
void job_items_set_read_error(struct job *j, const struct sluice_consumer_shard *s,
                              const char *message);
/* Like job_items_set_read_error(), for the whole job and any reason. */
void job_items_set_blocked(struct job *j, const char *reason);
/* Returns true if job_items_save() has something to write. */
bool job_items_are_due(struct job *j);
/* Saves the buffered log lines and the shard statuses that are due; with `all`, every changed
 * status. Blocks. */
void job_items_save(struct job *j, bool all);
/* Saves the job's current settings, and loads earlier versions for job_version(). Blocks. Returns
 * false if the job's application could not be reached. */
bool job_versions_load(struct job *j, const Sluice__JobInfo *now);
void job_versions_free(struct job *j);
/* Trims the records that are no longer needed from the job's hidden stream (see
 * job_has_records()). */
void job_trim(struct job *j, const Sluice__JobInfo *job);
/* Sums the counters of all shards since the job started on this worker. Also returns the numbers of
 * held and of stuck shards, and the state of the held ones in sum->state_bytes. */
void job_items_sum(struct job *j, Sluice__JobState *sum, unsigned *shards, unsigned *stuck);

/* work.c: receives tasks from the nodes, on its own thread. */
struct worker_work;
struct worker_work *worker_work_open(struct worker *w);
/* Waits for running function calls, and up to 20 s for other tasks. Then frees `w`, which may be
 * NULL. */
void worker_work_close(struct worker_work *w);

/* work_pools.c */
void work_pools_init(struct worker *w);
void work_pools_report(const struct worker *w, struct pool_totals *to);
/* Accepts NULL, which is what older nodes send. */
struct tenant_key worker_read_tenant(const Sluice__WorkTenant *m);

/* metrics.c */
struct metrics;
/* Starts the metrics listener. Returns NULL and fills `err` if it cannot listen on `address`. */
struct metrics *metrics_open(struct worker *w, const char *address, char err[ERR_MAX]);
void metrics_close(struct metrics *m);

#endif
