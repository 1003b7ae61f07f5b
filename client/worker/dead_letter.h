/* dead_letter.h: writes a job's failed records to its dead-letter stream.
 *
 * A dead letter is a JSON object with the original record and the reason for its failure
 * (deploy/manual/jobs/jobs.md). A record that does not fit into one dead letter is split into
 * parts. Writing is at least once: `sluice dead-letter` recognizes repeats by the record's
 * position. A job may count a record as failed, and checkpoint past it, only after a write of its
 * dead letter has succeeded. */
#ifndef SLUICE_WORKER_DEAD_LETTER_H
#define SLUICE_WORKER_DEAD_LETTER_H

#include "client/worker/job.h"
#include "proto/util/strbuf.h"

struct dead_letter {
    const char *stream; /* the job's source; ">NAME" for the direct puts of a delivery */
    uint32_t shard;
    uint64_t shard_created_s;
    /* the record as the job has read it, before any transformation; `subs` is not used */
    struct sluice_consumer_record record;
    const char *code, *message; /* in any encoding; NULL: empty. Long ones are truncated */
    uint32_t attempts;
    /* Not 0: `record.data` is no source record, but the result with this number among those that a
     * query has made of it. */
    uint32_t result;
};

/* Appends the dead letter that carries the `len` bytes at `offset` of the record's contents: its
 * packed extras, followed by its data. `job` is a full name such as "delivery:logs". Pure. */
void dead_letter_format(const struct dead_letter *d, const char *job, uint64_t failed_ms,
                        size_t offset, size_t len, struct strbuf *out);

struct dead_letter_write {
    /* Set by the caller. The letters and their data must stay valid until the write ends. */
    struct job *job;
    const char *stream; /* the dead-letter stream */
    const struct dead_letter *v;
    size_t n; /* at least 1 */
    /* Called on the job's loop. `err` is empty if all letters were acknowledged. It may free w. */
    void (*done)(struct dead_letter_write *w);
    char err[ERR_MAX];

    /* private */
    struct sluice_producer *producer;
    size_t next, next_offset, part_bytes, in_flight;
    bool cancelled;
};

/* Starts a write on the job's loop. Returns false and fills w->err if it has failed already, in
 * which case `done` is not called. A write fails after 10 s, unless it is being throttled. After a
 * failure, write the same letters again. */
bool dead_letter_begin(struct dead_letter_write *w);
/* Ends a write that has begun, without calling `done`. On the job's loop. Every write must have
 * ended before the job kind's `drain` returns true. */
void dead_letter_cancel(struct dead_letter_write *w);

/* Writes the letters and waits for their acknowledgement. Returns false and fills `err` on
 * failure. Blocks; not for use on a loop. */
bool dead_letter_write_all(struct job *j, const char *stream, const struct dead_letter *v, size_t n,
                           char err[ERR_MAX]);

#endif
