/* encode.h: encodes result rows as records: a JSON object or a line of CSV for each.
 *
 * Numbers are exact: a double has the fewest digits that are read back as the same value, and a
 * DECIMAL has all of its digits. NaN and the infinities, which JSON lacks, are the strings "NaN",
 * "Infinity" and "-Infinity". Timestamps look like 2026-01-31T12:00:00.123Z, with microseconds or
 * nanoseconds if those are not zero. */
#ifndef SLUICE_QUERY_ENCODE_H
#define SLUICE_QUERY_ENCODE_H

#include "client/query/db/cells.h"

/* Returns false if values of the type must be cast to VARCHAR before they can be encoded. */
bool encode_known(const struct cell_type *t);
/* Appends one value as JSON. */
void encode_json(struct out_buffer *out, const struct cells *c, uint64_t row);
/* Appends a row of n columns as {"name":value,...}. `names` are the results of encode_name(). A
 * column of other fields (stream_columns.h) is replaced by its members. */
void encode_json_row(struct out_buffer *out, const struct cells *c, const struct out_buffer *names,
                     size_t n, uint64_t row);
/* Appends a row of n columns as a,"b ""quoted""",c without a line break. */
void encode_csv_row(struct out_buffer *out, const struct cells *c, size_t n, uint64_t row);
/* Appends the result of a row function as a JSON number. These use NaN for NULL, so a value that is
 * not finite becomes null. */
void encode_double(struct out_buffer *out, double v);
/* Appends a member's name, with its quotes and the colon. */
void encode_name(struct out_buffer *out, const char *name);
/* Appends a JSON string with its quotes. If the text is not UTF-8, each byte that is not ASCII
 * becomes U+FFFD. */
void encode_text(struct out_buffer *out, const char *text, size_t n);
void encode_whole(struct out_buffer *out, int64_t v);

#endif
