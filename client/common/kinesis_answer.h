/* kinesis_answer.h: answers of the Kinesis API to PutRecords, in JSON or CBOR: which records were stored, or what went wrong. Pure: bytes in, calls out. */
#ifndef SLUICE_KINESIS_ANSWER_H
#define SLUICE_KINESIS_ANSWER_H

#include <stdbool.h>
#include <stddef.h>

#include "proto/util/cursor.h"

/* One record's outcome: stored if it has a sequence number and no error code, which is "" then. */
struct kinesis_outcome { bool stored; const char *code, *message; };
typedef void (*kinesis_outcome_cb)(void *user, size_t index, const struct kinesis_outcome *o);

/* Reads an answer with status 200 and tells each record's outcome in order. False: it cannot be read, or the number of its records is not `expected`; then `each` was not called. */
bool kinesis_outcomes_read(bool cbor, const void *p, size_t n, size_t expected, kinesis_outcome_cb each, void *user);

enum { KINESIS_ITERATOR_MAX = 512 };

/* A response to GetRecords or GetShardIterator. The caller sets the first three fields, and zeroes
 * the others. */
struct kinesis_page {
    void (*on_record)(void *user, const uint8_t *data, size_t n);
    void *user;
    struct out_buffer *scratch; /* for decoded data */
    size_t records;
    bool caught_up;                          /* MillisBehindLatest is 0 */
    char iterator[KINESIS_ITERATOR_MAX + 1]; /* with any JSON escapes; "" after a shard's end */
};
/* Parses a response with status 200, and passes each record's decoded data to on_record. Returns
 * false if it is malformed, possibly after some calls. */
bool kinesis_page_read(bool cbor, const void *p, size_t n, struct kinesis_page *page);

/* Reads an error: its type without a namespace, and its message; cut if they are long, "" if they are not there. */
void kinesis_error_read(bool cbor, const void *p, size_t n, char type[64], char message[200]);

/* Errors after which the same records may be put again soon, as nothing was done: the ones of throttling. */
bool kinesis_throttled(const char *type);

#endif
