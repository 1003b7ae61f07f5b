/* worker.h: what the files of sluice-worker share.
 *
 *   main.c       settings and signals
 *   worker.c     reads the cluster's list of jobs
 *   scheduler.c  starts and stops this worker's share of them
 *   job.c        the life cycle of one job
 *   job_loop.c   shared event loops, and each job's client
 *   job_consumer.c  a job's consumer on those loops
 *   job_items.c  its states and log lines, as items of its application
 *   job_versions.c  its settings by their version, as items too
 *   metrics.c    the port for Prometheus */
#ifndef SLUICE_WORKER_IMPL_H
#define SLUICE_WORKER_IMPL_H

#include <pthread.h>
#include <stdatomic.h>
#include <sys/queue.h>

#include "client/consumer/consumer_host.h"
#include "client/worker/job.h"
#include "client/worker/log.h"
#include "client/worker/memory.h"
#include "client/worker/placement.h"
#include "client/worker/settings.h"
#include "proto/util/err.h"

enum {
    WORKER_LOOPS_MAX = 8,
    JOB_LINES_MAX = 64, /* that wait to be saved */
    JOB_LINES_KEPT = 500,
    JOB_LINES_PER_S = 10,
    JOB_LINES_AT_ONCE = 50, /* after a quiet time: a function's error has many */
    JOB_SAVE_MS = 10000
};

/* A job that is to run on some workers. */
struct job_spec {
    const struct job_kind *kind;
    char account[16], name[72];
    uint8_t id[16];
    uint64_t version;
    uint32_t workers; /* how many workers run it; 0: all */
    bool open;        /* the scheduler has a struct job of this name */
};

struct job_catalog {
    struct job_spec *specs; /* sorted by job_spec_compare() */
    size_t n;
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
    struct memory memory;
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
    struct placement placement;
    atomic_bool closing;
    atomic_uint failed_requests;  /* consecutive ones of job_request() that reached no leader */
    atomic_uint_fast64_t changes; /* lists that were not as the one before */
    atomic_bool connected;
    atomic_uint statements; /* of SQL, that run now */
    atomic_uint_fast64_t statements_done, statements_failed;
};

/* What was told of a shard. */
struct told {
    uint8_t stream_id[16];
    uint32_t shard;
    Sluice__JobState now, base; /* since this worker has it, before */
    char reason[640];
    bool loaded; /* `base` is known */
    bool gone;   /* it is another worker's, once this is saved */
    bool urgent, dirty;
    uint64_t saved_ms;
};

struct job_items {
    pthread_mutex_t lock;
    struct told **told;
    size_t n_told, cap;
    Sluice__JobState past; /* counts of shards that are gone */
    struct {
        uint64_t ms;
        char text[512];
    } lines[JOB_LINES_MAX];
    size_t n_lines;
    uint64_t counted_ms; /* when `allowed` was brought up to date */
    unsigned allowed;    /* thousandths of lines that may come now */
    unsigned left_out, since_trim;
};

struct job {
    LIST_ENTRY(job) others;
    struct worker *worker;
    const struct job_kind *kind;
    char account[16], name[72], application[96], task[96];
    uint8_t id[16];
    uint64_t version;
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
    atomic_bool stop, failed;
    atomic_bool unhealthy; /* it has failed here and has not recovered yet */
    pthread_mutex_t lock;  /* protects `why` */
    char why[ERR_MAX];
    atomic_uint_fast64_t retention_ms;
    struct job_items items;
    Sluice__JobInfo **versions; /* while it runs */
    size_t n_versions;
};

uint64_t worker_now_ms(void); /* never goes back; above 0 */
uint64_t worker_wall_ms(void);

/* worker.c */
void worker_open(struct worker *w, const struct worker_settings *s);
/* Reads the list of jobs and passes it to the scheduler. */
void worker_turn(struct worker *w, struct sluice *s);
/* Stops all jobs side by side, and returns when they have ended. */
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
/* Submits the job's next step if it is due. Returns false once the job has ended. */
bool job_poll(struct job *j, uint64_t now_ms);
/* Returns true if another worker should run the job in addition to this one. Any thread. */
bool job_is_failing(const struct job *j, uint64_t now_ms);
void job_close(struct job *j);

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
/* Returns true if job_items_save() has something to write. */
bool job_items_are_due(struct job *j);
/* Saves what is due; all: everything. Blocks. */
void job_items_save(struct job *j, bool all);
/* A request to its application. NULL: it failed. Blocks; to be freed. */
Sluice__ItemsReply *job_items_ask(struct job *j, Sluice__Items *m);
/* job_versions.c: saves these settings, and loads those of earlier versions for job_version(). False: the
 * application could not be reached. Blocks. */
bool job_versions_load(struct job *j, const Sluice__JobInfo *now);
void job_versions_free(struct job *j);
/* job_trim.c: records of the job's own (job_has_records()) that are not needed any more may go. */
void job_trim(struct job *j, const Sluice__JobInfo *job);
/* Counts of all shards since this worker began, and how many are stuck. */
void job_items_sum(struct job *j, Sluice__JobState *sum, unsigned *shards, unsigned *stuck);

/* work.c: takes what nodes hand over, on a thread of its own. */
struct worker_work;
struct worker_work *worker_work_open(struct worker *w);
/* Waits for what runs, for 20 s; then that is cut off. NULL is fine. */
void worker_work_close(struct worker_work *w);

/* metrics.c */
struct metrics;
/* NULL: `why` says why it cannot listen. */
struct metrics *metrics_open(struct worker *w, const char *address, char why[ERR_MAX]);
void metrics_close(struct metrics *m);

#endif
