/* records_decode.h: has a worker decode the records of a response of /api/records.
 *
 * A record's object gets "decoded_key" and "decoded_data", which are JSON in strings, and
 * "decoded_truncated"; or else "decode_error". Its original bytes stay. */
#ifndef SLUICE_CONSOLE_RECORDS_DECODE_H
#define SLUICE_CONSOLE_RECORDS_DECODE_H

#include "proto/batch_extras.h"
#include "server/console/console_impl.h"

struct records_decoding;

/* Returns NULL if the stream's keys and values are plain. */
struct records_decoding *records_decoding_open(struct console_call *k, const struct map_stream *s,
                                               uint32_t shown_bytes);
/* Cancels the worker's task. `d` may be NULL. */
void records_decoding_close(struct records_decoding *d);

/* Copies a record, whose result will be added to `object`. `x` may be NULL. */
void records_decoding_add(struct records_decoding *d, json_t *object, const struct batch_record *r,
                          const struct batch_extras *x);
/* Sends `response`, whose reference it takes, once the records' objects have their results. */
void records_decoding_reply(struct records_decoding *d, json_t *response);

#endif
