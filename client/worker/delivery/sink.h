/* sink.h: where a delivery writes. Each kind of destination is a `struct sink`.
 *
 * A delivery gathers records of one shard, transforms them, and hands them over in a batch. The sink
 * writes the batch and says what became of each record. After a crash the same batch may come again, with
 * the same records, `planned_ms` and `version`: a sink makes that harmless where its store lets it.
 *
 * Functions block; several threads may call write() at the same time. */
#ifndef SLUICE_DELIVERY_SINK_H
#define SLUICE_DELIVERY_SINK_H

#include <stdatomic.h>
#include <stdbool.h>

#include "proto/jobs/destination.h"
#include "proto/util/err.h"
#include "sluice.pb-c.h"

enum sink_fate {
    SINK_WRITTEN,
    SINK_AGAIN,   /* not now: the whole record comes again */
    SINK_REFUSED, /* never: it goes to the place for failures */
    SINK_DROPPED  /* by transformations alone: it is to be left out */
};

/* What a transformation says of a record, for the names of objects: !{partitionKeyFromLambda:NAME}. */
struct sink_key {
    const char *name, *value;
};

struct sink_record {
    const void *data;
    const void *key;
    size_t len, key_len;
    uint64_t offset; /* in the shard; `sub`: of its aggregate */
    uint32_t sub;
    uint64_t time_ms; /* of its arrival */
    /* out; WRITTEN at first */
    enum sink_fate fate;
    const char *
        code; /* of AGAIN and REFUSED, as the store or Firehose calls it. Static, or in the batch's arena */
    const char *message;
    /* More members of the line that a refused record gets among the failures, as JSON:
     * "\"esIndexName\":\"logs\"". In the batch's arena; NULL: none */
    const char *detail;
    const struct sink_key *keys;
    size_t n_keys;
};

struct sink_batch {
    const char *job, *stream;
    /* Not NULL: these are lines about records that failed, and this is Firehose's word for the
     * failure, "processing-failed". Only stores of objects get such batches. */
    const char *failure;
    uint32_t shard;
    uint64_t created_s; /* of the shard: with it offsets are sequence numbers (proto/seqno.h) */
    uint64_t planned_ms, version;
    bool verbatim_values; /* its objects may already exist, with unescaped partition values */
    size_t n;
    struct sink_record *v;
    const atomic_bool *cancel; /* true: end soon, with AGAIN */
    /* out: for the whole batch, while any record is to come again */
    uint64_t retry_after_ms;
    char trouble[256]; /* why, in words for people: "https://…: connection refused" */
    /* Memory until the batch is done. */
    void *(*keep)(struct sink_batch *b, size_t bytes);
};

struct sink_options {
    const uint8_t *job_id; /* 16 bytes, never the same again: JobInfo.id. NULL: zeros */
    const char *region;    /* the cluster's, for ARNs */
    const Sluice__Delivery *delivery;
    const Sluice__Connection *const *connections; /* with their secrets */
    size_t n_connections;
};

struct sink {
    Sluice__Connection__Kind kind;
    /* No I/O. NULL: `why` says what is wrong with the settings. */
    void *(*open)(const struct sink_options *o, char why[ERR_MAX]);
    /* Says of each record what became of it. */
    void (*write)(void *sink, struct sink_batch *b);
    void (*close)(void *sink);
    /* "http-endpoint-failed": Firehose's word for records that such a destination refused. */
    const char *failure;
};

/* The connection of that name; NULL: the job's task has none. */
const Sluice__Connection *sink_connection(const struct sink_options *o, const char *name);
/* NULL: this program has no sink of that kind. */
const struct sink *sink_find(Sluice__Connection__Kind kind);

#define SINK_DECLARE(name) extern const struct sink sink_##name;
JOB_DESTINATIONS(SINK_DECLARE)

#endif
