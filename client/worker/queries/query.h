/* query.h: what the files of a running query share.
 *
 *   query.c      its beginning and end
 *   shard.c      a shard that is read, or a partition: records to the engine, and what that says to where it belongs
 *   partition.c  a partition's state: saved, and brought back
 *   tables.c     reference tables, seen to by whoever has partition 0 */
#ifndef SLUICE_WORKER_QUERY_IMPL_H
#define SLUICE_WORKER_QUERY_IMPL_H

#include <pthread.h>
#include <stdatomic.h>

#include "client/transform/transform_host.h"
#include "client/worker/job.h"
#include "client/worker/queries/engine.h"
#include "client/worker/queries/link.h"
#include "proto/util/err.h"

enum { QUERY_PARTITIONS_MAX = 64, QUERY_TARGETS_MAX = 64, QUERY_LINKS_IDLE = 4 };

struct query_tables;

struct query_run {
    struct job *job;
    const Sluice__Query *query;
    uint64_t created_ms;
    char hidden[100];                            /* the stream of the partitions */
    uint32_t partitions, record_max;             /* of the hidden stream */
    struct hash128 hashes[QUERY_PARTITIONS_MAX]; /* one of each partition */
    uint32_t plan;
    /* Where outputs go, as the transformation numbers its targets. */
    unsigned targets[QUERY_TARGETS_MAX], n_targets;
    int errors; /* -1: nowhere */
    char *names;
    char *streams; /* that are read */

    struct query_engine *engine;
    struct query_tables *tables; /* NULL: there are none */
    struct sluice_transform *transform;
    atomic_bool stopping;
    /* The cluster did not take the last checkpoint. Who gives a shard back then does not try: a deleted query has no place for
     * them, and the end would wait for each. Its records are read again, and no result comes twice. */
    atomic_bool away;

    pthread_mutex_t lock; /* of what follows */
    unsigned engine_users; /* the engine's memory is reserved while this is above 0 */
    bool links_used;       /* since the last check for idleness */
    struct query_link *links[QUERY_LINKS_IDLE];
    unsigned n_links;
    Sluice__StreamReply **described; /* the last of each stream */
    size_t n_described;
};

/* query.c */
uint64_t query_now_ms(void); /* never goes back */
uint64_t query_wall_ms(void);
/* Reserves the engine's memory, waiting a few seconds for idle engines to exit. Returns false and
 * fills `why` if the worker has too little. */
bool query_reserve_engine(struct query_run *q, char why[ERR_MAX]);
void query_release_engine(struct query_run *q);
/* Returns true if another query is waiting for memory for its engine. */
bool query_engine_is_wanted(void);
/* A connection for the calling thread alone. NULL: there is no memory. */
struct query_link *query_link_take(struct query_run *q);
void query_link_give(struct query_run *q, struct query_link *l);
/* Fills in what the cluster knows of a shard that is read: its hash keys, and when it was made. *keeps_ms: how long its stream
 * keeps records. */
bool query_describe_shard(struct query_run *q, const struct sluice_consumer_shard *s,
                          struct wire_task *t, uint64_t *keeps_ms, char why[ERR_MAX]);

struct query_shard {
    struct query_run *run;
    struct sluice_consumer_shard *consumer;
    bool partition;
    /* A query without partitions has no state, so an idle shard closes its task, and the engine
     * exits with the last one. `awake`: the shard has reserved the engine. */
    bool awake, reported;
    uint64_t active_ms;                  /* when it last had records */
    struct query_task task;              /* closed: it begins anew */
    uint64_t cuts[QUERY_PARTITIONS_MAX]; /* see struct engine_input */
    size_t n_cuts;
    struct sluice_consumer_record last; /* its place alone: of the last record that is done */
    bool unsaved;                       /* that lies behind the checkpoint */
    uint64_t saved_ms, read_bytes;      /* since then */
    uint64_t kept;                      /* size of the state, more or less */
    uint64_t expired_to, behind_ms, keeps_ms;
    uint64_t
        time_ms; /* no record arrives in this shard with an earlier time any more; 0: not known */
    uint64_t left_out_ms; /* when the log last said why records are left out */
    Sluice__JobState state;
    char reason[640];
};

/* shard.c: the transformation's functions. */
int query_shard_initialize(struct sluice_consumer_shard *s,
                           const struct sluice_consumer_position *checkpoint);
int query_shard_process(struct sluice_consumer_shard *s, const struct sluice_consumer_records *r);
bool query_shard_is_idle(const struct sluice_consumer_shard *s);
int query_shard_ended(struct sluice_consumer_shard *s);
int query_shard_shutdown(struct sluice_consumer_shard *s);
int query_shard_lost(struct sluice_consumer_shard *s);

/* partition.c */
/* Brings back what the checkpoint's note names. The task is open. */
bool query_partition_restore(struct query_shard *h, char why[ERR_MAX]);
/* Saves place and state in one step. 0, or an error of the consumer's, or -1: `why`. */
int query_partition_save(struct query_shard *h, char why[ERR_MAX]);

/* tables.c */
/* NULL: the query has none. */
struct query_tables *query_tables_open(struct query_run *q, const Sluice__JobTaskReply *task);
/* Ends what is being loaded, soon. */
void query_tables_cancel(struct query_tables *t);
void query_tables_close(struct query_tables *t);
/* This worker has partition 0 now, in its `epoch`-th holding; 0: not any more. */
void query_tables_hold(struct query_tables *t, uint64_t epoch);
/* Starts loading the tables that are due. Call this regularly while holding partition 0. */
void query_tables_poll(struct query_tables *t);
/* Returns true while a table is being loaded. */
bool query_tables_are_loading(struct query_tables *t);
/* What is wrong with them, or "". */
void query_tables_trouble(struct query_tables *t, char text[256]);

#endif
