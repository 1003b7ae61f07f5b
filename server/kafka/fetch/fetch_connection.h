/* What the Fetch requests of one connection share: their long polls and their memory. */
#ifndef SLUICE_KAFKA_FETCH_CONNECTION_H
#define SLUICE_KAFKA_FETCH_CONNECTION_H

#include "server/kafka/call.h"
#include "server/kafka/fetch/fetch_codecs.h"
#include "server/partition/partition_read.h"

/* A long poll at a shard's end or stable offset. It outlives the request that started it, so that
 * the next request costs nothing for partitions without new records. */
struct fetch_watch {
    struct partition_read read;
    struct fetch_connection *connection;
    uint64_t group;
    int64_t start, end; /* the partition's, or -1 */
    struct partition_hold hold;
    /* The result goes to this read's `cb` as if it were its own. With NULL, it is discarded. */
    struct partition_read *waiter;
    struct session_partition *parked; /* session_table.h; NULL if there is a waiter */
};

struct fetch_connection {
    struct lane *lane;
    struct kafka_metrics *metrics;
    struct id_table watches;  /* by the shard's Raft group */
    size_t held;              /* bytes of records in unsent responses */
    uint64_t stored, encoded; /* the size of recent batches before and after encoding */
    struct read_ahead *ahead; /* read_ahead.h; or NULL */
    uint64_t ahead_paused_until_ms;
    struct fetch_codecs codecs;
    uint64_t notice_due_ms; /* the wall time at which one of its streams must be reported as read */
    uint64_t sent_ms;       /* when the socket had taken the last response */
    /* The first partition that did not fit into the last response. The next one begins with it. */
    struct {
        uint8_t stream_id[16];
        uint32_t partition;
        bool alone; /* it needs more than its share of a response */
    } skipped;
    const struct caller *caller;
    struct fair_share *share;      /* of `held` */
    struct id_table redirects;     /* fetch_zone.c; by the shard's Raft group */
    struct fetch_session *session; /* fetch_session.h; or NULL */
    unsigned unused_sessions;      /* created since a request last had a session id */
    size_t largest_batch;          /* of the recent ones, encoded */
};

/* Returns the state of the call's connection, and creates it if necessary. */
struct fetch_connection *fetch_connection_of(struct kafka_call *call);

/* Returns the long poll at the read's offset, or NULL if there is none or it has a waiter. */
struct fetch_watch *fetch_watch_find(struct fetch_connection *c, const struct partition_read *read);
/* Like fetch_watch_find(), but starts the long poll if necessary. Returns NULL if the offset is not
 * in a shard. */
struct fetch_watch *fetch_watch_start(struct fetch_connection *c,
                                      const struct partition_read *read);

/* Returns how many more bytes the connection may hold of `fetch-memory`. */
size_t fetch_memory_share(const struct fetch_connection *c);
/* Returns the limit for the first batch of a response, which may exceed the share. */
size_t fetch_memory_for_first_batch(const struct fetch_connection *c);
/* Reports that a first batch does not fit, so that the lane closes stalled readers. */
void fetch_memory_report_shortage(struct fetch_connection *c);
/* Counts encoded records against `fetch-memory`. A negative number releases them. */
void fetch_memory_charge(struct fetch_connection *c, int64_t bytes);

/* Returns how many stored bytes probably encode to at most `limit`. */
uint32_t fetch_estimate_stored(const struct fetch_connection *c, size_t limit);
void fetch_estimate_update(struct fetch_connection *c, size_t stored, size_t encoded);

#endif
