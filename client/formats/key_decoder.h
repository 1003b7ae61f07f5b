/* key_decoder.h: decodes a record's key into each form in which commands print it. */
#ifndef SLUICE_FORMATS_KEY_DECODER_H
#define SLUICE_FORMATS_KEY_DECODER_H

#include "client/formats/formats_message.h"

/* A decoder is NULL if the stream's keys have no such form. */
struct key_decoder {
    struct format_decoder *displayed; /* as `sluice get` and the console print keys */
    struct format_decoder *converted; /* as SQL and jobs convert the keys of change events */
};

/* JSON, which is valid until the decoder's next call. A pointer is NULL if the key has no such
 * form, or is undecodable. */
struct key_decoding {
    struct text_span displayed, converted;
    const char *reason; /* why it is undecodable, or NULL; it may point to `err` */
};

/* Returns false and fills `err` if the formats are invalid. Close the decoder in either case. */
bool key_decoder_open(struct key_decoder *d, const Sluice__RecordFormats *formats,
                      char err[ERR_MAX]);
void key_decoder_close(struct key_decoder *d);

/* Takes a key as Kafka's clients see it. Returns false if a schema is unavailable. */
bool key_decoder_decode(struct key_decoder *d, const struct format_schema_source *source,
                        struct text_span key, struct key_decoding *out, char err[ERR_MAX]);

#endif
