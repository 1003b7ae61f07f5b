/* event.h: what a mapping says to a function and hears from it: the JSON of Lambda's event source mappings
 * for Kinesis, field by field. Pure. */
#ifndef SLUICE_FUNCTIONS_EVENT_H
#define SLUICE_FUNCTIONS_EVENT_H

#include <stdbool.h>

#include "client/consumer/consumer.h"
#include "proto/util/err.h"

enum { EVENT_STATE_MAX = 1 << 20 }; /* bytes of a window's state */

/* A shard, as ARNs and sequence numbers name it. Texts stay the caller's. */
struct event_source {
    const char *account, *region, *stream, *function;
    uint32_t shard;
    uint64_t created_s;
};

/* A tumbling window, while there is one. */
struct event_window {
    uint64_t start_ms, end_ms; /* since 1970 */
    const char *state;         /* JSON; NULL: nothing was returned yet */
    size_t state_len;
    bool final; /* its last call, without records */
    bool early; /* because the state grew too large */
};

/* Bytes that a record takes in an event, or a little more. */
size_t event_record_size(const struct event_source *s, const struct sluice_consumer_record *r);
/* The event, to be freed; a zero byte follows. window NULL: there is none. */
char *event_write(const struct event_source *s, const struct sluice_consumer_record *const *v,
                  size_t n, const struct event_window *window, size_t *len);
void event_sequence(const struct event_source *s, const struct sluice_consumer_record *r,
                    char text[SEQNO_TEXT_MAX]);

/* What a function's answer says of a batch. */
struct event_answer {
    size_t failed; /* this record and those behind it are to come again; n: all are done */
    bool named;    /* the function named it; else all failed */
    char why[ERR_MAX]; /* if any failed */
    char *state;   /* of the window, to be freed; NULL: there is none */
    size_t state_len;
};
struct event_question {
    const struct event_source *source;
    const struct sluice_consumer_record *const *v; /* in their order */
    size_t n;
    bool partial; /* the function may name records that failed (ReportBatchItemFailures) */
    bool window;  /* it must return a state */
};
/* A zero byte follows the payload. */
void event_answer_read(const struct event_question *q, const char *payload, size_t len,
                       struct event_answer *out);

/* ---- batches that were given up ---- */

enum event_condition { EVENT_RETRIES_EXHAUSTED, EVENT_AGE_EXCEEDED };

struct event_failure {
    enum event_condition condition;
    uint32_t
        invokes; /* calls that reached the function; 0: there is nothing to tell of an answer */
    const char *error; /* "Unhandled" or "Handled"; NULL: it answered, and named records */
    struct sluice_consumer_record first, last; /* without their data */
    uint64_t n;
    uint64_t now_ms; /* since 1970 */
};
/* Lambda's message to a destination for failures, to be freed. Its requestId is made of the mapping's id
 * and the records, so that it is the same when the message comes again. */
char *event_failure_write(const struct event_source *s, const uint8_t job_id[16],
                          const struct event_failure *f);

#endif
