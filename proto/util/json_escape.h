/* json_escape.h: writes JSON strings. json_scan.h reads them. */
#ifndef SLUICE_UTIL_JSON_ESCAPE_H
#define SLUICE_UTIL_JSON_ESCAPE_H

#include <stdbool.h>
#include <stddef.h>

#include "proto/util/byte_writer.h"

/* JSON allows several spellings of a string, and each output format has fixed one of them. */
struct json_style {
    /* The characters that are written in their two-character form, a subset of JSON_SHORT_ALL.
     * The others that need an escape are written as \u00XX. */
    const char *short_escapes;
    bool escape_delete; /* escapes 0x7f, which JSON does not require */
    /* If not NULL, this string replaces every byte above 0x7f. Set it if the input is not UTF-8. */
    const char *non_ascii;
};

#define JSON_SHORT_ALL "\"\\\b\f\n\r\t"

/* Writes the n bytes at p as the contents of a JSON string, without the quotes. Does not check
 * that they are UTF-8. */
void json_escape(struct byte_writer out, const char *p, size_t n, const struct json_style *style);
/* Writes the n bytes at p as a JSON string with its quotes. */
void json_quote(struct byte_writer out, const char *p, size_t n, const struct json_style *style);
/* Appends the n bytes of UTF-8 at p as a JSON string with its quotes, in the shortest spelling. */
void json_add_string(struct strbuf *b, const char *p, size_t n);
/* Appends the n bytes as a JSON string in base64. */
void json_add_base64(struct strbuf *out, const void *bytes, size_t n);

#endif
