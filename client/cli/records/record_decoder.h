/* record_decoder.h: decodes records for printing, by the formats that their stream declares.
 * Schemas come through a worker, on a connection of the decoder's own. */
#ifndef SLUICE_CLI_RECORD_DECODER_H
#define SLUICE_CLI_RECORD_DECODER_H

#include "client/cli/cli.h"
#include "client/common/record_key.h"
#include "proto/util/json_scan.h"
#include "proto/util/strbuf.h"

struct record_decoder;

struct record_decoder_options {
    const char *endpoints;
    bool json;               /* the output is that of --format json */
    bool keys;               /* the decoder is for record_decoder_get_key() */
    bool exits_on_interrupt; /* the caller's event loop, which it blocks, handles Ctrl-C */
    /* Optional. Runs before the decoder waits out an outage. Without it, an outage is an error. */
    void (*will_wait)(void *arg);
    void *arg;
    const char *advice; /* follows an error */
};

/* Sets *out, to NULL if the stream's records are printed as they are. Returns false after printing
 * an error. */
bool record_decoder_open(const struct record_decoder_options *o, const Sluice__StreamInfo *stream,
                         struct record_decoder **out);
/* Reports how many records were undecodable. `d` may be NULL. */
void record_decoder_close(struct record_decoder *d);

/* Appends the decoded record to `line`, which has no line breaks then.
 *
 * With `json`, the line must hold the record's object, which gains "decoded" or "decode_error". The
 * original bytes stay, so that `put` stores the same record. Otherwise it appends the value, or an
 * object with "decode_error" and "data_base64".
 *
 * Returns false after printing an error if a schema is unavailable. */
bool record_decoder_format(struct record_decoder *d, const struct sluice_records *b, size_t i,
                           struct strbuf *line);

/* Fills in the key's decoded forms, which are valid until the next call. `d` may be NULL. Returns
 * false after printing an error if a schema is unavailable. */
bool record_decoder_get_key(struct record_decoder *d, struct record_key *key);

#endif
