/* transform.h: stream-to-stream processing with exactly-once output.
 *
 * A program reads streams as a worker of an application (see client/consumer/consumer.h), and puts
 * output records to another stream, the target. Each output is stored exactly once, and the outputs
 * of one source shard keep their per-key order. This holds even if workers die, hang or lose their
 * leases, nodes fail, or streams are resharded.
 *
 *     static int greet(struct sluice_consumer_shard *s, const struct sluice_consumer_record *r)
 *     {
 *         char text[100];
 *         int n = snprintf(text, sizeof text, "hello %.*s", (int)r->data_len,
 *                          (const char *)r->data);
 *         return sluice_transform_put(s, &(struct sluice_record){.data = text, .data_len = n});
 *     }
 *     int main(void)
 *     {
 *         return sluice_transform_run(&(struct sluice_transform_options){
 *             .consumer = {.application = "greeter", .streams = "names"},
 *             .target = "greetings", .process = greet});
 *     }
 *
 * Requirements:
 *
 * - Processing must be deterministic: a record always gives the same outputs in the same order.
 *   After a worker dies its records are reprocessed, and outputs that the target already has are
 *   skipped by number. Do not use clocks, random numbers or lookups whose results change. To change
 *   the program, stop its workers cleanly before starting the new ones.
 * - The application must not stall for longer than the target's retention period.
 * - Other side effects, such as database writes, may happen more than once.
 *
 * Errors are the codes of proto/error.h; 0 is success. */
#ifndef SLUICE_TRANSFORM_H
#define SLUICE_TRANSFORM_H

#include "client/consumer/consumer.h"

#ifdef __cplusplus
extern "C" {
#endif

struct sluice_transform;

/* Limit on the outputs of one stored record. An aggregate counts as one record. */
enum { SLUICE_TRANSFORM_OUTPUTS_MAX = (1 << 20) - 1 };

struct sluice_transform_options {
    /* Options as for any consumer, except that process_records must be NULL and checkpoints TIMED
     * or EACH. A checkpoint is saved only once all outputs before it are in the target. */
    struct sluice_consumer_options consumer;
    /* stream to write to, or a list such as "large,small"; must not be a source stream */
    const char *target;

    /* Set either `process` or `process_all`. Both follow the rules of a consumer's process_records:
     * calls for one shard never overlap, and a nonzero result is a failure that is retried after a
     * backoff.
     *
     * `process` receives one record at a time and puts its outputs. If a call fails, its outputs
     * are discarded, but those of earlier records are written. */
    int (*process)(struct sluice_consumer_shard *s, const struct sluice_consumer_record *r);
    /* `process_all` receives a whole batch. It calls sluice_transform_of() before putting each
     * record's outputs. */
    int (*process_all)(struct sluice_consumer_shard *s, const struct sluice_consumer_records *r);

    /* limit on unwritten outputs over all shards; 0: 64 MiB. Each shard may always buffer 64 KiB */
    uint64_t buffered_bytes;
};

/* ---- for use in process and process_all ---- */

/* Copies a record and queues it for the target, blocking while too much is unwritten. With key_len
 * 0 it gets the source record's key. In a target with distribution KAFKA, the key selects the
 * partition as for any producer. Otherwise the hash key selects the shard, also with AUTO.
 *
 * The callback should normally return any error. SLUICE_E_TOO_LARGE (the record) and
 * SLUICE_E_INVALID (a key over 1,024 bytes, or no current source record) only mean that nothing was
 * put. After any other error the callback fails whatever it returns; SLUICE_E_LIMIT means more than
 * SLUICE_TRANSFORM_OUTPUTS_MAX outputs. */
int sluice_transform_put(struct sluice_consumer_shard *s, const struct sluice_record *r)
    __attribute__((warn_unused_result));
/* Like sluice_transform_put(), with extras as in sluice_producer_put_extras(). Pass the source
 * record's `extras` to keep its headers and timestamp. */
int sluice_transform_put_extras(struct sluice_consumer_shard *s, const struct sluice_record *r,
                                const struct batch_extras *x) __attribute__((warn_unused_result));
/* Selects the target, by zero-based index, for subsequent puts. Each callback starts with target 0.
 * Returns 0, or SLUICE_E_INVALID if the index is out of range. */
int sluice_transform_to(struct sluice_consumer_shard *s, unsigned target)
    __attribute__((warn_unused_result));
/* In process_all, sets the source record of subsequent puts. Records must be selected in order;
 * those without outputs may be skipped. Returns 0, or SLUICE_E_INVALID if r precedes the current
 * record. */
int sluice_transform_of(struct sluice_consumer_shard *s, const struct sluice_consumer_record *r)
    __attribute__((warn_unused_result));

/* ---- running ---- */

/* Runs the transform until SIGINT or SIGTERM, like sluice_consumer_run(). */
int sluice_transform_run(const struct sluice_transform_options *o);

/* Start and stop a transform on background threads, like sluice_consumer_start() and _stop(). */
int sluice_transform_start(const struct sluice_transform_options *o, struct sluice_transform **out);
int sluice_transform_stop(struct sluice_transform *t);

struct sluice_transform_stats {
    struct sluice_consumer_stats consumer;
    /* outputs that this process wrote, and the size of their keys and data */
    uint64_t written, written_bytes;
    uint64_t left_out; /* outputs skipped because the target already had them */
};
/* Copies the statistics. Any thread may call it before sluice_transform_stop(). */
void sluice_transform_stats(struct sluice_transform *t, struct sluice_transform_stats *out);

#ifdef __cplusplus
}
#endif
#endif
