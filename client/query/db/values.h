/* values.h: converts the text of a value to a fixed-width SQL type: a number, Boolean or time.
 *
 * A value that is out of range, or has more decimals than its column, does not fit. Only two
 * declared types lose precision, by their nature: FLOAT and DOUBLE round, and times are truncated
 * to their unit. No I/O. */
#ifndef SLUICE_QUERY_VALUES_H
#define SLUICE_QUERY_VALUES_H

#include "client/query/db/cells.h"
#include "proto/util/json_scan.h"

enum { VALUE_BYTES = 16 };

/* Returns true if the columns of records can have this type. */
bool value_type_known(const struct cell_type *t);
/* Converts a CSV field, a decoded JSON string or another JSON scalar. The first t->width bytes of
 * `out` get DuckDB's representation. Returns false if the value does not fit. */
bool value_parse(const struct cell_type *t, struct text_span text, uint8_t out[VALUE_BYTES]);
/* Like value_parse(), for a JSON scalar in a column whose type was inferred (db/fields.h). A value
 * also does not fit if it would lose precision, or is of another JSON type than the column's. */
bool value_parse_exact(const struct cell_type *t, struct text_span text, bool is_string,
                       uint8_t out[VALUE_BYTES]);

#endif
