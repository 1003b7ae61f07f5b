/* sink.h: the interface to a delivery's destinations. Each kind of destination is a `struct sink`.
 *
 * A delivery gathers one shard's records, transforms them, and passes them to the sink as a batch.
 * The sink writes the batch and sets each record's outcome. After a crash the same batch may be
 * passed again, with the same records, `planned_ms` and `version`. A sink makes that idempotent
 * where its destination allows.
 *
 * All functions block. Several threads may call write() at the same time. */
#ifndef SLUICE_DELIVERY_SINK_H
#define SLUICE_DELIVERY_SINK_H

#include <stdatomic.h>
#include <stdbool.h>

#include "client/worker/delivery/records/decoding.h"
#include "proto/batch_extras.h"
#include "proto/jobs/destination.h"
#include "proto/jobs/resync_advice.h"
#include "proto/util/err.h"
#include "sluice.pb-c.h"

/* The end of a reason for which a delivery is stuck: one command, and a closing quote. */
#define SINK_ADVICE ". To continue, run '"

enum { SINK_ERROR_SIZE = 640 };

enum sink_outcome {
    SINK_WRITTEN,
    SINK_RETRY,   /* temporary failure: the whole record is passed again later */
    SINK_REFUSED, /* permanent failure: the record goes to the failure target */
    SINK_DROPPED, /* filtered out by a transformation, or a tombstone that has no effect */
    /* The destination kept another record with the same key instead. A record that an earlier
     * attempt of the same batch wrote is SINK_WRITTEN. */
    SINK_DUPLICATE
};

/* A partition key that a transformation returned for a record, for !{partitionKeyFromLambda:NAME}
 * in object prefixes. */
struct sink_key {
    const char *name, *value;
};

struct sink_record {
    const void *data;
    const void *key;
    size_t len;
    uint32_t key_len;
    uint32_t part; /* index among the records into which a source record was split */
    /* the record's offset in its shard; `sub` is its index within an aggregated record */
    uint64_t offset;
    uint32_t sub;
    /* Outputs of the sink, which share a word because each record's memory is budgeted. */
    uint32_t unsent : 23; /* the sink adds 1 in each write() that ends before this record's turn */
    uint32_t has_counted_omissions : 1; /* see sink_omit_fields() */
    enum sink_outcome outcome : 8;      /* initially SINK_WRITTEN */
    uint64_t time_ms;                   /* arrival time, in ms since the Unix epoch */
    /* the destination's or Firehose's error code, for SINK_RETRY and SINK_REFUSED; static or in the
     * batch's arena */
    const char *code;
    const char *message;
    /* Extra JSON members for a refused record's error line, such as "\"esIndexName\":\"logs\"".
     * Allocated in the batch's arena; NULL: none. */
    const char *detail;
    const struct sink_key *keys;            /* ends with a NULL name; NULL: none */
    const struct batch_extras *extras;      /* of the source record; NULL: none */
    const struct record_decoding *decoding; /* NULL if the delivery does not decode its records */
};

struct omissions;
struct receipt;
struct receipts;
struct write_intent;
struct failed_record; /* see batch.h */

struct sink_batch {
    const char *job, *stream;
    /* NULL for ordinary records. Otherwise the batch holds error lines for failed records, and this
     * is Firehose's error output type, such as "processing-failed". Only object stores get such
     * batches. */
    const char *failure;
    uint32_t shard;
    /* the shard's creation time, needed to turn offsets into sequence numbers (proto/seqno.h) */
    uint64_t created_s;
    uint64_t planned_ms, version;
    uint64_t run;       /* of the job's application; each reset increments it. 0: unknown */
    bool never_expires; /* the stream keeps its live records forever */
    /* the batch's objects may already exist with unescaped partition values, so do not escape
     * them */
    bool verbatim_values;
    /* If not NULL, an earlier attempt may have had further records, so names and ids must derive
     * from this intent wherever they would from the batch's first or last record. */
    const struct write_intent *naming;
    /* Input and output of the sink: the batch has needed several requests, so the intent does not
     * identify any of them. */
    bool split;
    size_t n;
    struct sink_record *v;
    /* The batch's records that have failed so far. After a crash, some may be in `v` instead, so a
     * sink must not remember them as written. */
    const struct failed_record *failed;
    size_t n_failed;
    /* when it becomes true, write() must return soon, with SINK_RETRY for unwritten records */
    const atomic_bool *cancel;
    /* Output of the sink: the minimum delay before records with SINK_RETRY are passed again. */
    uint64_t retry_after_ms;
    bool interrupted; /* output of a transformation: the platform ended the call */
    /* output of the sink: readable reason for a retry, such as "https://…: connection refused" */
    char error[SINK_ERROR_SIZE];
    /* output of the sink: a note for the job's log about records that were written, such as "field
     * 'x' has no column"; logged when it differs from the shard's previous one */
    char warning[256];
    /* Refused records are passed again, because the delivery has no failure target. A sink whose
     * records replace each other must then keep later ones from overtaking them. */
    bool retries_refused;
    bool stores_failures; /* failed records have no other destination than this sink */
    /* The retry time is over, so records with SINK_RETRY will fail. A sink that stops at the first
     * failed request must now give the other records their own chance. */
    bool last_attempt;
    /* Output of the sink: it made progress before it stopped. The remaining records have only now
     * had their turn, so their retry time starts again. */
    bool restart_retry_time;
    /* Output of the sink: SINK_RETRY is no error. Those records are passed again once the failed
     * ones are stored, which empties `failed`. */
    bool is_pending;
    uint16_t wait_max_ms; /* for how long the batch may wait for those of other shards */
    /* Size or memory has ended the batch, so the shard does not wait for the commit. */
    bool is_full;
    /* Not NULL if the batch repeats lost commits (repair.h). The sink advances its `found`. */
    struct receipt *repaired;
    bool needs_repair;           /* output of the sink: the destination has lost writes */
    struct omissions *omissions; /* of the whole batch; may be NULL */
    /* Allocates memory in the batch's arena, valid until the batch is done. */
    void *(*alloc_memory)(struct sink_batch *b, size_t bytes);
};

struct job;
struct s3_role;
struct work_task;
struct sink_options {
    struct job *job; /* for state that the job's workers share; NULL in test() */
    bool backup;     /* the sink is the delivery's backup, not its destination */
    /* JobInfo.id: 16 bytes that are unique to this job; NULL means all zeros */
    const uint8_t *job_id;
    const char *region; /* the cluster's region, for ARNs */
    const Sluice__Delivery *delivery;
    uint32_t created_level; /* as in JobInfo */
    bool adds_columns;      /* as in JobInfo */
    bool fails_deletes;     /* see archive_fails_deletes() */
    /* the job's connections, including their secrets */
    const Sluice__Connection *const *connections;
    size_t n_connections;
    const char *file_directory;    /* the worker's setting; NULL or "" if it writes no files */
    const struct s3_role *s3_role; /* the worker's own AWS credentials; may be NULL */
    /* Only in test(): the task for work_probe.h, and the name of the delivery, if there is one. */
    const struct work_task *test;
    const char *job_name;
};

enum sink_test_result {
    SINK_TEST_FAILED,
    SINK_TEST_PASSED,
    SINK_TEST_INCONCLUSIVE /* the server is reachable, but only a write could show more */
};
enum { SINK_TEST_TIMEOUT_MS = 5000 }; /* for each request of a test */

enum sink_check { SINK_HAS_WRITES, SINK_WRITES_UNKNOWN, SINK_LACKS_WRITES };

/* The size at which a batch must end to fit one request. 0: no limit. */
struct sink_request_limit {
    size_t records, bytes;
};

struct sink {
    Sluice__Connection__Kind kind;
    /* Creates a sink from its settings, without any I/O. Returns NULL and fills `err` if they are
     * invalid. */
    void *(*open)(const struct sink_options *o, char err[ERR_MAX]);
    /* Writes a batch and sets the outcome of each record. */
    void (*write)(void *sink, struct sink_batch *b);
    void (*close)(void *sink);
    /* Returns true if a record without data deletes by its key. NULL: it never does. */
    bool (*deletes_by_key)(const void *sink);
    /* Only for sinks with a table. Returns a new array with [field, quoted name, type] for each
     * column, or NULL on failure. The types are named as by format_column_write_type(). */
    struct json_t *(*list_columns)(void *sink, const atomic_bool *cancel, char err[ERR_MAX]);
    /* Optional. Deletes all rows, unless a batch of b->run was written. `b` has no records. */
    bool (*empty)(void *sink, const struct sink_batch *b, char err[ERR_MAX]);
    /* Only for sinks that store receipts. Compares each with its marker. `b` has no records. */
    bool (*compare_receipts)(void *sink, const struct sink_batch *b, struct receipts *all,
                             char err[ERR_MAX]);
    /* Only for sinks that can detect lost writes, but not identify them. Fills `err` unless it
     * returns SINK_HAS_WRITES. `b` has no records. */
    enum sink_check (*check_writes)(void *sink, const struct sink_batch *b, char err[ERR_MAX]);
    /* Only if delivery_checks_restores(). Adds each marker to `out`, as a receipt's `committed`.
     * b->planned_ms is the job's creation time; a later job of its name has the run UINT64_MAX. */
    bool (*list_markers)(void *sink, const struct sink_batch *b, struct receipts *out,
                         char err[ERR_MAX]);
    /* Only for sinks that have work between batches. `b` has no records. Fills `err` if the
     * delivery is stuck, and sets b->retry_after_ms to the time until the next call. Sets
     * b->is_pending if written records need a further call. With `is_last`, the sink completes
     * these now: this worker gives up a shard, or has just started and may follow one that died. */
    void (*poll)(void *sink, struct sink_batch *b, bool is_last, char err[ERR_MAX]);
    /* Optional. Returns true if a batch that was planned before an update can be completed with the
     * new settings, for the same kind of destination, without duplicates. */
    bool (*continues)(const Sluice__Delivery *before, const Sluice__Delivery *now);
    /* Only for sinks whose request ids depend on how the records are grouped. */
    struct sink_request_limit (*get_request_limit)(const void *sink);
    /* Tests the connection that o->delivery names, without writing anything that users could see.
     * If the delivery has the settings of this destination (a bucket, index or table), tests those
     * too; a test of a connection alone has only `to` and `connection`. Always fills `message`:
     * with what was verified, or with the reason for the failure. */
    enum sink_test_result (*test)(const struct sink_options *o, const atomic_bool *cancel,
                                  char message[ERR_MAX]);
    /* Firehose's error output type for records that this kind of destination refuses, such as
     * "http-endpoint-failed". */
    const char *failure;
    bool takes_json_as_string;  /* for change events, as in struct format_spec */
    bool orders_truncates;      /* by their source positions, with the changes of other shards */
    bool groups_batches;        /* the shards' batches share a commit in each interval */
    bool bills_idle_checks;     /* so receipts are compared only after a write */
    const char *reserved_field; /* as in struct format_spec */
};

/* Returns the command that empties the batch's destination and fills it again. */
struct job_command sink_format_resync(const struct sink_batch *b);
/* Returns the job's connection with this name, or NULL if there is none. */
const Sluice__Connection *sink_connection(const struct sink_options *o, const char *name);
/* Returns the sink for a kind of connection, or NULL if this program has none. */
const struct sink *sink_find(Sluice__Connection__Kind kind);

#define SINK_DECLARE(name) extern const struct sink sink_##name;
JOB_DESTINATIONS(SINK_DECLARE)

#endif
