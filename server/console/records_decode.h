/* records_decode.h: has a worker decode the records of a response of /api/records.
 *
 * A record's object gets "decoded_key" and "decoded_data", which are JSON in strings, and
 * "decoded_truncated"; or else "decode_error". Its original bytes stay. */
#ifndef SLUICE_CONSOLE_RECORDS_DECODE_H
#define SLUICE_CONSOLE_RECORDS_DECODE_H

#include "proto/batch_extras.h"
#include "server/console/console_impl.h"

struct records_decoding;
struct work_result;

/* Returns NULL if the stream declares no formats. */
struct records_decoding *records_decoding_open(struct console_call *k, const struct map_stream *s,
                                               uint32_t shown_bytes);
/* Returns an empty decoding for the stream of `d`. */
struct records_decoding *records_decoding_open_like(const struct records_decoding *d,
                                                    uint32_t shown_bytes);
/* Returns NULL if `d` is NULL. */
const Sluice__RecordFormats *records_decoding_get_formats(const struct records_decoding *d);
/* Cancels the worker's task. `d` may be NULL. */
void records_decoding_close(struct records_decoding *d);

/* Copies a record, whose result will be added to `object`. `x` may be NULL. Returns false if the
 * task is full, which is then that result. */
bool records_decoding_add(struct records_decoding *d, json_t *object, const struct batch_record *r,
                          const struct batch_extras *x);
/* Removes the record of `object`, if it was added. `d` may be NULL. */
void records_decoding_remove(struct records_decoding *d, const json_t *object);
/* Returns true if the records exceed either limit. */
bool records_decoding_exceeds(const struct records_decoding *d, size_t records, size_t bytes);

/* Receives the worker's result and the records' objects, which stay as they are. It may close the
 * decoding. For a record without data, the reply's value is the key as SQL converts it. */
typedef void records_decoded_cb(void *arg, const struct work_result *r, const json_t *objects);
/* Sends the records to a worker. Returns false, without calling `done`, if there are none. */
bool records_decoding_submit(struct records_decoding *d, records_decoded_cb *done, void *arg);
/* Sends `response`, whose reference it takes, once the records' objects have their results. */
void records_decoding_reply(struct records_decoding *d, json_t *response);

#endif
