/* shard.h: the state machine that delivers one shard's records to their destination.
 *
 *   gather -> save intent -> back up -> decode -> process -> transform -> write -> dead letters
 *          -> write failures -> checkpoint
 *
 * A failed step is retried at the next call. After a crash, the write intent in the checkpoint's
 * note identifies the records of the unfinished batch, and the next worker begins with that batch.
 *
 * The module has no threads, clocks or connections. It reaches them through struct
 * delivery_shard_ops, which tests replace. */
#ifndef SLUICE_DELIVERY_SHARD_H
#define SLUICE_DELIVERY_SHARD_H

#include "client/worker/delivery/records/processor.h"
#include "client/worker/delivery/records/transform.h"
#include "client/consumer/consumer.h"
#include "client/worker/dead_letter.h"
#include "client/worker/memory.h"
#include "proto/record_formats.h"

struct row_shape;

struct delivery_target {
    const struct sink *sink; /* NULL: this target is not configured */
    void *open;
};

/* Settings and sinks that all shards of a delivery share. */
struct delivery {
    const char *job, *stream;
    uint64_t version; /* version of the job's settings */
    uint64_t buffer_bytes, buffer_ms, retry_ms;
    struct delivery_target to;
    /* These two get failed records. Without either, records are retried until they are skipped. */
    const char *dead_letter; /* a stream's name, or NULL */
    struct delivery_target failures;
    /* `failures` is a different destination than `to`, so records go there after retry_ms */
    bool failures_separate;
    /* optional target that gets a copy of every record before transformation */
    struct delivery_target backup_all;
    const Sluice__RecordFormats *formats; /* of the source; NULL: plain */
    const char *change_fields;            /* their prefix; NULL: none */
    const char *delete_field;             /* NULL: none */
    bool fails_deletes;                   /* see archive_fails_deletes() */
    /* A call of the transformation that fails is bisected, also without a dead-letter stream. */
    bool isolates_failures;
    struct processor processor;
    struct transform transform; /* the transformation; its `write` is NULL if there is none */
    Sluice__JobRecord *const *skips;
    size_t n_skips;
    struct receipt *repaired; /* as in struct sink_batch */
    struct memory *memory;
    struct delivery_monitor *monitor; /* may be NULL */
    struct transform_calls *transform_calls;
    const atomic_bool *cancel; /* set to true to make calls in flight return soon */
};

struct delivery_shard_ops {
    /* Save a note or a checkpoint, as sluice_consumer_note() and sluice_consumer_checkpoint()
     * do. */
    int (*note)(void *user, const void *note, size_t len);
    int (*checkpoint)(void *user, const struct sluice_consumer_record *last);
    /* Counts a batch's records with the next checkpoint, as job_count_records() does. */
    void (*count)(void *user, const Sluice__JobState *counts);
    /* Optional. Reports a batch whose checkpoint is saved, and the fields that it has omitted. */
    void (*delivered)(void *user, const struct omissions *omitted);
    bool (*has_receipts)(void *user); /* optional: the cluster's level allows them */
    /* Optional. Reports that the sink has set needs_repair. */
    void (*request_repair)(void *user);
    /* Writes to the delivery's dead-letter stream, as dead_letter_write_all() does. */
    bool (*dead_letters)(void *user, const struct dead_letter *v, size_t n, char err[ERR_MAX]);
    bool (*holds)(void *user);      /* returns false if another worker may hold the shard's lease */
    uint64_t (*now_ms)(void *user); /* monotonic clock; never returns 0 */
    uint64_t (*wall_ms)(void *user);      /* ms since the Unix epoch */
    uint64_t (*retention_ms)(void *user); /* returns the source stream's retention; 0: unknown */
    /* Returns true if compaction can remove records between two reads. NULL: it cannot. */
    bool (*is_compacted)(void *user);
    bool (*never_expires)(void *user); /* optional; as in struct sink_batch */
    /* Gets a schema from the registry of `formats`, as job_get_schema() does. */
    enum schema_result (*get_schema)(void *user, const Sluice__RecordFormats *formats, uint32_t id,
                                     Sluice__Schema **out, char err[ERR_MAX]);
    /* Optional. Works like source_cursor_check_row(). */
    bool (*check_row)(void *user, const struct row_shape *row, char err[ERR_MAX]);
    int64_t (*get_only_shard)(void *user); /* as job_get_only_source_shard() */
    /* Returns the delivery with the settings of an earlier version, or NULL if they are
     * unavailable or not needed. The result lives as long as the current delivery. */
    const struct delivery *(*earlier)(void *user, uint64_t version);
    void (*log)(void *user, const char *line);
    void *user;
    uint64_t run; /* in which the shard was leased, as in struct sink_batch */
};

enum shard_result {
    SHARD_DONE = 0,
    SHARD_RETRY, /* repeat the same call after a pause */
    /* discard the shard's state, for example under memory pressure, and resume at its checkpoint
     * after a pause */
    SHARD_RESTART
};

struct delivery_shard;
/* Creates the delivery state for one shard. `note` is the checkpoint's note, which may hold the
 * write intent of an unfinished batch. */
struct delivery_shard *delivery_shard_open(const struct delivery *d,
                                           const struct delivery_shard_ops *w, uint32_t shard,
                                           const void *note, size_t len);
/* Sets the shard's creation time, which is part of its sequence numbers. Call it before passing the
 * first records. */
void delivery_shard_set_created(struct delivery_shard *s, uint64_t created_s);
/* Adds the records, which may be none, to the batch and delivers whatever is due. A retried call
 * may pass the same records again. */
enum shard_result delivery_shard_process(struct delivery_shard *s,
                                         const struct sluice_consumer_records *r);
/* Delivers the remaining records of a shard that has ended, and saves its final checkpoint. */
enum shard_result delivery_shard_finish(struct delivery_shard *s);
/* Returns true if the shard has no records to write, and so does not use the sinks. */
bool delivery_shard_is_idle(const struct delivery_shard *s);
/* Fills `out` with the shard's state and its counters since delivery_shard_open(). The strings are
 * valid until the next call. */
void delivery_shard_get_state(struct delivery_shard *s, Sluice__JobState *out);
/* Frees the shard's state. If `last` is not NULL, it receives the final state and counters. */
void delivery_shard_close(struct delivery_shard *s, Sluice__JobState *last);

#endif
