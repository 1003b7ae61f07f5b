/* The parts of `sluice migrate copy`. README.md describes its rounds. */
#ifndef SLUICE_MIGRATE_COPY_H
#define SLUICE_MIGRATE_COPY_H

#include <sys/queue.h>

#include "client/cli/migrate/overlap.h"

struct copier {
    struct migration *migration;
    size_t round_bytes;      /* of the records that this round has added */
    unsigned in_flight;      /* puts */
    bool has_started;        /* a cursor, since the leaders were last looked up */
    bool needs_refresh;      /* a partition or a topic waits for another attempt */
    uint64_t sampled_ms;     /* wall time before the source's ranges were queried */
    uint64_t records, bytes; /* that this process has stored */
    size_t trim_topic;       /* where the next refresh continues to trim */
    uint32_t trim_partition;
};

struct topic_copy {
    struct partition_copy **partitions;
    uint32_t n_partitions;
    json_t *applied;     /* the source's settings that the stream has */
    unsigned times_lost; /* consecutive refreshes that could not read the topic */
    bool stopped;
};

/* M7: the copy has all that the source had at a time. Later tombstones are safe for a period. */
struct caught_up {
    uint64_t at_ms;
    uint64_t safe_ms; /* the lowest delete.retention.ms since then */
};

STAILQ_HEAD(copy_batches, copy_batch);

/* A partition is idle while its cursor is stopped. The next refresh starts it, unless `stopped`. */
struct partition_copy {
    struct copier *copier;
    struct migrate_topic *topic;
    uint32_t index;
    bool stopped;
    struct migrate_cursor cursor;
    struct overlap overlap;

    uint64_t base;    /* of the shard */
    uint64_t next;    /* after the last offset that was read */
    uint64_t copied;  /* after the last offset that is known to be stored */
    uint64_t goal;    /* where --once ends; UINT64_MAX until the range is known */
    uint64_t trim_to; /* the end of a leading gap that is not trimmed yet, or 0 */
    struct migration_batch batch;
    size_t batch_bytes; /* of its keys, values and headers */
    struct copy_batches sealed, sending;

    struct caught_up caught_up, pending; /* `pending` applies once `milestone` is copied */
    uint64_t milestone;
    bool checks_gaps;

    uint64_t trimmed;          /* the copy has no records before this offset */
    uint64_t trim_due;         /* the next trim waits until the retention has reached this one */
    uint64_t previous_end;     /* the source's stable end at the previous refresh, or UINT64_MAX */
    bool is_current;           /* the copy had reached it at the last refresh */
    uint64_t advanced_ms;      /* when it last stored a batch, or had no lag */
    uint64_t restart_after_ms; /* without progress; it doubles, in case the link is only slow */
};

/* Numbers of partitions. */
struct copy_counts {
    unsigned all, stopped;
    unsigned behind;  /* neither stopped nor at their goal */
    unsigned stalled; /* not stopped */
};

/* ---- copy_plan.c ---- */

/* Makes the checks before a copy, or with --dry-run prints the plan. Returns the exit status. */
int copy_plan_check(struct migration *m);

/* ---- copy_progress.c ---- */

uint64_t copy_count_lag(const struct migrate_topic *t);
bool copy_is_lag_known(const struct migrate_topic *t);
struct copy_counts copy_count_partitions(const struct migration *m);
void copy_print_progress(const struct copier *c, double bytes_per_s);
void copy_fill_report(const struct migrate_topic *t, Sluice__MigrationProgress *out);

/* ---- copy_topic.c; the functions return like the requests of migrate.h ---- */

/* Checks that the topic can be copied, and changes nothing. Appends the names of its settings that
 * have no effect in Sluice to `inert`. */
int copy_topic_check(struct migration *m, struct migrate_topic *t, struct strbuf *inert,
                     char err[ERR_MAX]);
/* Creates the stream, or gives it the source's settings and partitions. */
int copy_topic_sync(struct migration *m, struct migrate_topic *t, char err[ERR_MAX]);
/* Returns the state that an earlier run has saved. */
struct caught_up copy_topic_load(const struct migrate_topic *t);
/* Saves the state of the topic's slowest partition, if it has changed enough. */
int copy_topic_save(struct migration *m, const struct migrate_topic *t, char err[ERR_MAX]);
/* M7: returns 0 if no consumer can have moved yet, so that deleted records are no loss. Otherwise
 * `err` has the reason, or is empty. */
int copy_topic_check_unread(struct migration *m, const struct migrate_topic *t, char err[ERR_MAX]);
/* Ends the first copy once all partitions have caught up. */
int copy_topic_end_first_copy(struct migration *m, const struct migrate_topic *t,
                              char err[ERR_MAX]);

/* ---- copy_partition.c ---- */

struct partition_copy *copy_partition_open(struct copier *c, struct migrate_topic *t,
                                           uint32_t index);
/* No put may be in flight. */
void copy_partition_close(struct partition_copy *p);
/* Starts the partition if it is idle. Call it after a refresh, while no batch is pending. */
void copy_partition_refresh(struct partition_copy *p);
/* Returns true if the partition has lag, and has stored nothing for MIGRATION_STALL_MS. */
bool copy_partition_is_stalled(const struct partition_copy *p);
/* M13: deletes the records that have expired both in the source and by the stream's retention. */
void copy_partition_trim(struct partition_copy *p);
void copy_partition_handle(struct partition_copy *p, const struct source_event *e);
/* Ends the round's batches. Returns true if there are any. */
bool copy_partition_seal(struct partition_copy *p);
/* Starts to put the sealed batches. No put may be in flight. */
void copy_partition_send(struct partition_copy *p);
/* Makes the partition idle, and discards its batches. No put may be in flight. */
void copy_partition_reset(struct partition_copy *p);

#endif
