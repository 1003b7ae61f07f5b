/* csv.h: fields of CSV (RFC 4180), and its quoting rule, which SQL shares: a quote character
 * inside quotes is written twice. */
#ifndef SLUICE_UTIL_CSV_H
#define SLUICE_UTIL_CSV_H

#include <stdbool.h>
#include <stddef.h>

#include "proto/util/byte_writer.h"

/* Writes the n bytes at p between two `quote` characters. */
void quoted_write(struct byte_writer out, const char *p, size_t n, char quote);
/* p points just past an opening quote. Returns the offset of the closing quote, or n if none. */
size_t quoted_length(const char *p, size_t n, char quote);
/* Copies the n bytes that quoted_length() has measured and undoes the doubling. `out` needs n bytes
 * and may overlap the input if it does not start after p. Returns the length; writes no NUL. */
size_t quoted_decode(char *out, const char *p, size_t n, char quote);

/* Writes one field of a comma-separated line, in quotes only if necessary. The empty string gets
 * quotes, so that an empty field can mean NULL. */
void csv_write_field(struct byte_writer out, const char *p, size_t n);

/* A field consists of an optional quoted part and a plain part. Well-formed CSV has only one of
 * them; the caller decides what to do with text that follows a closing quote. */
struct csv_field {
    const char *quoted; /* between the quotes, still encoded; NULL if there is no opening quote */
    size_t quoted_len;
    const char *plain;
    size_t plain_len;
};

/* Finds the first field in the n bytes at p. An unclosed quote extends to the end. Returns the
 * offset of the separator after the field, or n for the last field. */
size_t csv_read_field(const char *p, size_t n, char separator, struct csv_field *field);

#endif
