/* event.h: the events that a mapping sends to a function, and the responses to them. The JSON
 * matches that of Lambda's event source mappings for Kinesis, field by field. No I/O. */
#ifndef SLUICE_FUNCTIONS_EVENT_H
#define SLUICE_FUNCTIONS_EVENT_H

#include <stdbool.h>

#include "client/consumer/consumer.h"
#include "proto/util/err.h"
#include "proto/util/strbuf.h"

enum { EVENT_STATE_MAX = 1 << 20 }; /* maximum size in bytes of a window's state */

/* Identifies a shard in ARNs and sequence numbers. The caller owns the strings. */
struct event_source {
    const char *account, *region, *stream, *function;
    const char *role; /* ARN of the function's role, which needs no JSON escapes; NULL: unknown */
    uint32_t shard;
    uint64_t created_s;
};

/* The tumbling window to which an event belongs. */
struct event_window {
    uint64_t start_ms, end_ms; /* the window's limits, in ms since the Unix epoch */
    const char *state; /* the window's state as JSON; NULL: the function has not returned one yet */
    size_t state_len;
    bool final; /* this is the window's final call, which has no records */
    bool early; /* the window ends early, because its state grew too large */
};

/* Appends the member "partitionKey". If the key is not UTF-8, its non-ASCII bytes become '?', as in
 * the Kinesis API, and a second member, "partitionKeyBase64", has the exact key. */
void event_format_key(struct strbuf *out, const void *key, size_t len);
/* Returns an upper bound on the bytes that a record occupies in an event. */
size_t event_record_size(const struct event_source *s, const struct sluice_consumer_record *r);
/* Formats the event for `n` records; `window` may be NULL. Returns a NUL-terminated string of *len
 * bytes, which the caller frees. */
char *event_write(const struct event_source *s, const struct sluice_consumer_record *const *v,
                  size_t n, const struct event_window *window, size_t *len);
void event_sequence(const struct event_source *s, const struct sluice_consumer_record *r,
                    char text[SEQNO_TEXT_MAX]);

/* The outcome of a batch, according to the function's response. */
struct event_result {
    /* index of the first failed record, which is retried with all after it; n: all succeeded */
    size_t failed;
    bool named;        /* the function named the failed record; otherwise the whole batch failed */
    char err[ERR_MAX]; /* error message, if any record failed */
    char *state;       /* the window state that was returned, which the caller frees; NULL: none */
    size_t state_len;
};
struct event_batch {
    const struct event_source *source;
    const struct sluice_consumer_record *const *v; /* the batch's records, in shard order */
    size_t n;
    bool partial; /* the function may name failed records (ReportBatchItemFailures) */
    bool window;  /* the function must return a window state */
};
/* Parses a function's response to a batch into `out`. `payload` must be NUL-terminated. */
void event_result_parse(const struct event_batch *q, const char *payload, size_t len,
                        struct event_result *out);

/* ---- discarded batches ---- */

enum event_condition { EVENT_RETRIES_EXHAUSTED, EVENT_AGE_EXCEEDED };
/* Returns Lambda's name for the condition. */
const char *event_condition_name(enum event_condition c);

struct event_failure {
    enum event_condition condition;
    uint32_t invokes; /* number of calls that reached the function */
    /* "Unhandled"; NULL: the function responded and named failed records */
    const char *error;
    uint64_t published; /* the version that ran the last call; 0: $LATEST */
    /* first and last record of the batch, without their data */
    struct sluice_consumer_record first, last;
    uint64_t n;
    uint64_t now_ms; /* current time, in ms since the Unix epoch */
};
/* Formats Lambda's message for an on-failure destination; the caller frees it. Its requestId is
 * derived from the mapping's id and the records, so a repeated message has the same one. */
char *event_failure_write(const struct event_source *s, const uint8_t job_id[16],
                          const struct event_failure *f);

#endif
