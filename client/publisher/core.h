/* core.h: the event-loop part of a publisher: streams, aggregation and outcomes. It uses no
 * threads, so the simulator and commands with their own loop can run it. */
#ifndef SLUICE_PUBLISHER_CORE_H
#define SLUICE_PUBLISHER_CORE_H

#include "client/publisher/backlog.h"
#include "client/publisher/counts.h"
#include "client/sluice.h"

struct publisher_core;
struct sluice_publisher_stream;

struct publisher_core_options {
    uint64_t lifetime_ms; /* 0: 120 s, not counting transfers */
    unsigned rate_percent;
    bool zstd;
    uint32_t aggregate_bytes; /* size limit of an aggregate; 0 disables aggregation */
    void *user;               /* passed as producer_user in every result */
    /* Receives the number of bytes that the core buffers, at the end of each loop iteration in
     * which it may have changed. May be NULL. */
    void (*holds)(void *arg, size_t bytes);
    void *arg;
};

/* Creates a publisher core. The caller owns `client` and `counts`, which must outlive it. */
struct publisher_core *core_open(struct sluice_client *client,
                                 const struct publisher_core_options *o,
                                 struct core_counts *counts);
/* Creates a handle for core_put() to the named stream (not empty). Any thread may call it. */
struct sluice_publisher_stream *core_stream_new(struct publisher_core *c, const char *name);
/* Frees a stream handle. Allowed only after core_free(). */
void core_stream_free(struct sluice_publisher_stream *s);
/* Returns true if passing precomputed hash keys to core_put() saves work for this stream. */
bool core_wants_hash(const struct sluice_publisher_stream *s);
/* Puts one record, whose extras x may be NULL. `own` is its hash key, or NULL if not yet
 * computed. cb, which may be NULL, runs later, or within this call if the record is refused. */
void core_put(struct sluice_publisher_stream *s, const struct batch_record *r,
              const struct batch_extras *x, const struct hash128 *own, sluice_put_cb cb, void *user,
              uint64_t created_ns);
/* Calls cb once every record put so far has an outcome. cb runs within this call only if the core
 * is closed. */
void core_flush(struct publisher_core *c, void (*cb)(void *user), void *user);
/* Abandons the pending records: each has an outcome when this returns. Later puts are refused. */
void core_close(struct publisher_core *c);
/* Frees a closed core. Its loop must have run one more iteration, or have ended. */
void core_free(struct publisher_core *c);
/* Returns the core's free list of backlog blocks. */
struct backlog_spare *core_blocks(struct publisher_core *c);

#endif
