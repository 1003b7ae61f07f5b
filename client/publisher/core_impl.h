/* core_impl.h: internals of a publisher's core.
 *
 *   core.c     one producer per stream; the backlog until its shards are known
 *   pack.c     building aggregates, and rebuilding them after a reshard
 *   counts.c   counters and their Prometheus text */
#ifndef SLUICE_PUBLISHER_CORE_IMPL_H
#define SLUICE_PUBLISHER_CORE_IMPL_H

#include "client/lib/aggregate.h"
#include "client/lib/producer_impl.h"
#include "client/publisher/core.h"

struct pack;

/* The part of a flush that waits for one stream. */
struct core_stream_flush {
    LIST_ENTRY(core_stream_flush) others;
    struct core_flush *all;
    struct sluice_publisher_stream *stream;
    bool given; /* passed to the producer; otherwise it waits for the backlog to drain */
};

struct sluice_publisher_stream {
    struct sluice_publisher_stream *next; /* link in the owning publisher's list */
    struct sluice_publisher *publisher;   /* owning publisher; not used by the core */
    char *name;
    struct publisher_core *core;
    bool known; /* in the core's list of streams, since the first put */
    LIST_ENTRY(sluice_publisher_stream) others;
    struct sluice_producer *producer;
    struct producer_hooks hooks;
    /* records waiting for the stream's shards to be known; later ones queue after them */
    struct backlog waiting;
    LIST_HEAD(, pack) packs;
    LIST_HEAD(, core_stream_flush) flushes;
    uint64_t failed_ns; /* time of the last permanent failure; 0 if none */
    int failed_code;
    char failed_text[SLUICE_MESSAGE_MAX];
};

struct publisher_core {
    struct sluice_client *client;
    struct publisher_core_options options;
    struct core_counts *counts;
    LIST_HEAD(, sluice_publisher_stream) streams;
    LIST_HEAD(, core_flush) flushed; /* finished flushes whose callbacks have yet to run */
    struct env_task task;
    struct env_timer tick;
    bool ticking, closing;
    size_t packed_bytes; /* bytes in aggregates that are being built */
    struct pack *spare;
    unsigned n_spare;
    struct aggregate_reader reader;
    struct backlog_spare blocks;
    uint8_t *scratch; /* buffer for encoding an aggregate */
    size_t scratch_size;
};

/* ---- between core.c and pack.c ---- */

/* An aggregate being built from records for one shard. */
struct pack {
    LIST_ENTRY(pack) others; /* link in the stream's list while it is being built */
    struct pack *next_spare;
    struct sluice_publisher_stream *stream;
    struct queue *queue;
    struct aggregate_builder builder;
    struct hash128 first; /* hash key of the first record, used for the whole aggregate */
    struct done_entry *entries;
    size_t entries_cap;
    uint64_t created_ns;
};

/* Rejects a record that no producer has taken: counts it and calls cb. */
void core_refuse(struct publisher_core *c, int code, const char *message, sluice_put_cb cb,
                 void *user);
/* Passes a record to the stream's open producer, aggregating it if enabled. Returns 0, or an error
 * code, in which case cb is not called. */
int pack_put(struct sluice_publisher_stream *s, const struct batch_record *r,
             const struct batch_extras *x, const struct hash128 *own, sluice_put_cb cb, void *user,
             uint64_t created_ns);
/* Sends the aggregates of idle shards. With `all`, also those of shards that have batches pending,
 * which would otherwise keep growing. */
void pack_send(struct sluice_publisher_stream *s, bool all);
/* Rejects the records of all unsent aggregates, because the producer has failed or is closing. */
void pack_refuse_all(struct sluice_publisher_stream *s, int code, const char *message);
void pack_free_spare(struct publisher_core *c);
/* The `recut` and `closed` callbacks of struct producer_hooks, which rebuild aggregates after a
 * reshard. */
bool pack_recut(struct producer_hooks *h, const struct out_batch *b, uint32_t i,
                const struct batch_record *r);
void pack_closed(struct producer_hooks *h, struct queue *q);

#endif
