/* encoding.h: detects a text's encoding from its byte order mark (BOM), and converts it to UTF-8
 * block by block. */
#ifndef SLUICE_ENCODING_H
#define SLUICE_ENCODING_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum encoding_kind {
    ENCODING_BYTES,
    ENCODING_UTF8,
    ENCODING_UTF16_LE,
    ENCODING_UTF16_BE,
    ENCODING_UTF32_LE,
    ENCODING_UTF32_BE
};

/* Detects the encoding from a text's first bytes and sets *mark to the BOM's length. Without a BOM,
 * returns ENCODING_BYTES and sets *mark to 0. */
enum encoding_kind encoding_detect(const void *text, size_t n, size_t *mark);
/* Returns true if the bytes are an incomplete prefix of some BOM, so that more are needed to detect
 * the encoding. */
bool encoding_undecided(const void *text, size_t n);
const char *encoding_name(enum encoding_kind kind); /* display name, such as "UTF-16" */

/* State of a conversion to UTF-8. Zero it, then set `kind` to a UTF-16 or UTF-32 encoding. */
struct encoding_decoder {
    enum encoding_kind kind;
    uint8_t rest[4];
    unsigned n_rest;
};
/* upper limit on the UTF-8 size of n input bytes */
#define ENCODING_OUTPUT_MAX(n) ((n) / 2 * 3 + 8)
/* Converts the next n input bytes to UTF-8 in `out`, which holds ENCODING_OUTPUT_MAX(n) bytes.
 * Returns false at an invalid sequence, after writing the characters before it. */
bool encoding_decode(struct encoding_decoder *d, const void *text, size_t n, char *out,
                     size_t *out_n);
/* Returns true if no partial character is pending. Call it at the end of the input. */
bool encoding_is_complete(const struct encoding_decoder *d);

/* Converts a whole text to a malloc'ed, NUL-terminated UTF-8 string without BOM. Returns NULL if it
 * is invalid in the UTF-16 or UTF-32 encoding that its BOM specifies. */
char *encoding_to_utf8(const char *text, size_t n, size_t *out_n);

#endif
