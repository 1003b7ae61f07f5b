/* publisher.h: a thread-safe producer for any number of streams.
 *
 * A put copies the record and returns immediately. The publisher's own thread sends records in
 * batches, and reports each outcome to a callback or a future. It is built on sluice_producer_* in
 * sluice.h, which is for programs with their own event loop.
 *
 *   struct sluice_publisher *p;
 *   if (sluice_publisher_open(NULL, &p) == 0) {
 *       struct sluice_publisher_stream *orders = sluice_publisher_stream(p, "orders");
 *       struct sluice_record r = {.key = "k", .key_len = 1, .data = "hello", .data_len = 5};
 *       struct sluice_future f;
 *       if (sluice_publisher_put_future(orders, &r, &f) == 0) {
 *           const struct sluice_put_result *done = sluice_future_wait(&f, UINT64_MAX);
 *           ...
 *       }
 *       sluice_publisher_close(p, UINT64_MAX);
 *   }
 *
 * Threads: all functions except sluice_publisher_close() are thread-safe. Callbacks run on the
 * publisher's thread, one at a time, and must not block. They may put; such a put never waits.
 *
 * Signals: the publisher's threads handle none. No function is async-signal-safe. SIGPIPE is
 * ignored in the whole process.
 *
 * Forks: a child does not inherit the publisher and must open its own. In the child, put, flush and
 * close return SLUICE_E_SHUTTING_DOWN; the parent sends the pending records.
 *
 * Order: records with the same key are stored in the order of their puts, across threads, unless
 * one of them is rejected or the stream's distribution is AUTO. */
#ifndef SLUICE_PUBLISHER_H
#define SLUICE_PUBLISHER_H

#include "client/sluice.h"

#ifdef __cplusplus
extern "C" {
#endif

struct sluice_publisher;
struct sluice_publisher_stream;

/* Behavior of a put when the buffer is full (backpressure). */
enum sluice_when_full {
    SLUICE_FULL_WAITS = 0, /* block until there is space */
    SLUICE_FULL_FAILS = 1, /* return SLUICE_E_BUSY */
    /* drop and count the record, and return 0. No callback runs; a future completes immediately
     * with SLUICE_E_BUSY */
    SLUICE_FULL_DROPS = 2
};

struct sluice_publisher_options {
    /* NULL: taken from the environment by sluice_client_environment() */
    const struct sluice_client_options *client;
    /* limit on records without an outcome, each counted with about 50 bytes of overhead; 0: 64 MiB.
     * An empty buffer accepts any one record */
    size_t buffered_bytes_max;
    enum sluice_when_full when_full;
    uint64_t wait_ms; /* longest wait with SLUICE_FULL_WAITS, then SLUICE_E_BUSY; 0: unlimited */
    /* a record that is not delivered this long after its put fails; 0: 120000, not counting the
     * time in which its shard's batches are being transferred */
    uint64_t lifetime_ms;
    unsigned rate_percent; /* as in sluice_producer_options; 0: no limit */
    /* size limit of KPL aggregates, at most 1 MiB; 0: no aggregation. AWS's consumer library and
     * `sluice get --deaggregate` unpack them. Aggregation lowers throughput, so use it only where
     * the limit of 1,000 records per second and shard matters */
    uint32_t aggregate_bytes;
    void *user; /* passed to callbacks as producer_user */
    bool zstd;  /* as in sluice_producer_options */
};

/* Starts the publisher's thread, without waiting for a connection. NULL options select all
 * defaults. Returns 0, SLUICE_E_INVALID, SLUICE_E_UNAUTHENTICATED or SLUICE_E_MEMORY. */
int sluice_publisher_open(const struct sluice_publisher_options *options,
                          struct sluice_publisher **out);
/* sluice_publisher_stream() returns the handle for a stream, which need not exist yet. A name
 * always gives the same handle, valid until the publisher is closed. It returns NULL if the name is
 * invalid or SLUICE_PUBLISHER_STREAMS handles already exist. */
enum { SLUICE_PUBLISHER_STREAMS = 256 };
struct sluice_publisher_stream *sluice_publisher_stream(struct sluice_publisher *p,
                                                        const char *name);
/* Copies the record and queues it. Returns 0 if cb (may be NULL) will run once, when the record is
 * durable, rejected or timed out. Otherwise nothing is queued and cb does not run: SLUICE_E_BUSY
 * (buffer full), SLUICE_E_INVALID, SLUICE_E_TOO_LARGE, SLUICE_E_SHUTTING_DOWN or
 * SLUICE_E_MEMORY. */
int sluice_publisher_put(struct sluice_publisher_stream *s, const struct sluice_record *r,
                         sluice_put_cb cb, void *user);
/* Like sluice_publisher_put(), with extras as in sluice_producer_put_extras(). A record with extras
 * is never aggregated. */
int sluice_publisher_put_extras(struct sluice_publisher_stream *s, const struct sluice_record *r,
                                const struct batch_extras *x, sluice_put_cb cb, void *user);

/* The future outcome of a put. The caller owns the memory and must keep it until the result is set,
 * which happens at the latest when the publisher is closed. */
struct sluice_future {
    struct sluice_put_result result; /* valid once sluice_future_wait() has returned it */
    char message[SLUICE_MESSAGE_MAX];
    uint32_t state; /* private to the library */
};
/* Like sluice_publisher_put(), but delivers the outcome to a future. If it returns an error, the
 * future is not used. */
int sluice_publisher_put_future(struct sluice_publisher_stream *s, const struct sluice_record *r,
                                struct sluice_future *f);
int sluice_publisher_put_future_extras(struct sluice_publisher_stream *s,
                                       const struct sluice_record *r, const struct batch_extras *x,
                                       struct sluice_future *f);
/* Waits for the result and returns it, or NULL after timeout_ms. A timeout of 0 only polls, and
 * UINT64_MAX waits forever. The result is valid as long as the future. Any number of threads may
 * wait. */
const struct sluice_put_result *sluice_future_wait(struct sluice_future *f, uint64_t timeout_ms);

/* Waits until every record put so far has an outcome. Returns 0, SLUICE_E_TIMEOUT after timeout_ms
 * (UINT64_MAX: no limit), SLUICE_E_SHUTTING_DOWN, or SLUICE_E_INVALID if called from a callback.
 * If records without a callback or future have failed, the next flush that completes, on any
 * thread, returns the error of the first one, which is never SLUICE_E_TIMEOUT. */
int sluice_publisher_flush(struct sluice_publisher *p, uint64_t timeout_ms);
/* Stops accepting records, flushes for up to timeout_ms, and frees the publisher and its streams.
 * Remaining records complete as rejected if they were never sent, and as unknown otherwise. Blocked
 * puts return SLUICE_E_SHUTTING_DOWN. No other thread may start a call once this one has begun.
 * Returns as sluice_publisher_flush(): SLUICE_E_TIMEOUT if records remained. In a callback it has
 * no effect. */
int sluice_publisher_close(struct sluice_publisher *p, uint64_t timeout_ms);

struct sluice_publisher_stats {
    uint64_t records, bytes;           /* records accepted, and the size of their keys and data */
    uint64_t acked, rejected, unknown; /* records by outcome */
    /* puts that found the buffer full: returned an error, or were dropped */
    uint64_t refused, dropped;
    uint64_t waits;           /* puts that blocked on a full buffer */
    uint64_t stored, batches; /* records stored, counting an aggregate as one; batches sent */
    /* batches that were resent; recognized as duplicates; throttled by a shard's limit */
    uint64_t resent, duplicates, throttled;
    uint64_t buffered_bytes;
};
void sluice_publisher_stats(struct sluice_publisher *p, struct sluice_publisher_stats *out);
/* Writes the statistics in Prometheus text format, plus rejected records by error and a histogram
 * of the time from put to outcome. Like snprintf(), it truncates, always adds a NUL, and returns
 * the full length. */
size_t sluice_publisher_metrics(struct sluice_publisher *p, char *text, size_t size);

#ifdef __cplusplus
}
#endif
#endif
