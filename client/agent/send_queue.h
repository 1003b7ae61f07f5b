/* send_queue.h: batches of records that are in flight to a stream.
 *
 * A batch holds records of one log file and the read position after them. It keeps the records
 * until all are acknowledged, so that a failed put (missing stream, missing permission) can be
 * retried even after the file is deleted. One thread fills and collects batches; put results arrive
 * on the publisher's thread. */
#ifndef SLUICE_AGENT_SEND_QUEUE_H
#define SLUICE_AGENT_SEND_QUEUE_H

#include "client/agent/logfile.h"
#include "client/publisher/publisher.h"
#include "proto/util/err.h"
#include "proto/util/strbuf.h"

enum {
    SEND_BATCH_BYTES = 64 << 10, /* a batch is sent once it has this many bytes */
    SEND_BATCH_RECORDS = 4096,
    /* limit on a flow's bytes in flight; one batch is always allowed */
    SEND_QUEUE_BYTES_MAX = 1 << 20,
    /* limit on the bytes in flight of all flows; each flow may still have one batch */
    SEND_QUEUE_BYTES_TOTAL = 16 << 20
};

struct send_batch;
/* A flow's batches in flight. Initialize the first three fields and zero the rest. */
struct send_queue {
    struct sluice_publisher_stream *stream;
    int wake_fd; /* eventfd that is signaled when all records of a batch have a result */
    bool deterministic_keys;
    struct send_batch *first, **last; /* list of batches, in the order sent */
    size_t bytes;                     /* memory used by the queued batches */
    uint64_t random;
    /* counts of records stored, of rejections as invalid or too large, and of retries */
    uint64_t records, refused, retried;
    bool stuck;        /* failed records are waiting for a retry */
    char err[ERR_MAX]; /* error message of the last failed put */
};

struct send_batch *send_batch_new(void);
void send_batch_free(struct send_batch *p);
size_t send_batch_bytes(const struct send_batch *p);
size_t send_batch_records(const struct send_batch *p);
const char *send_batch_record(const struct send_batch *p, size_t i, size_t *n);
/* Adds a record that starts at byte `position` of its file. Appends the data to the last record
 * instead if that then has at most `joined` bytes, after a newline if `separate` is set. */
void send_batch_add(struct send_batch *p, const char *data, size_t n, uint64_t position,
                    size_t joined, bool separate);
/* Sends the batch and takes ownership of it. Once all its records are acknowledged, c->acked
 * advances to `end`. */
void send_queue_add(struct send_queue *w, struct send_batch *p, struct logfile *c,
                    const struct read_position *end);
/* Frees the completed batches, advances the acked positions of their log files, and retries failed
 * records whose backoff has expired. Returns true if a position advanced. */
bool send_queue_collect(struct send_queue *w, uint64_t now_ms);
/* Frees the remaining batches. The publisher must be closed first. */
void send_queue_free(struct send_queue *w);

#endif
