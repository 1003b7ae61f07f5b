/* column_text.h: parses and formats a stream's or table's column list as users write it:
 *
 *   id BIGINT, "order date" DATE, price DECIMAL(18,2), customer VARCHAR '$.customer.name'
 *
 * An optional quoted string after the type is the value's JSON path. No I/O. */
#ifndef SLUICE_COLUMN_TEXT_H
#define SLUICE_COLUMN_TEXT_H

#include "proto/job.h"
#include "proto/util/err.h"

/* Parses a column list. Type names are not validated; only DuckDB can do that. Returns a protobuf
 * message that the caller frees, or NULL and fills `err`. */
Sluice__StreamColumns *column_text_read(const char *text, char err[ERR_MAX]);
/* Formats columns in the syntax that column_text_read() accepts. Returns a malloc'ed string. */
char *column_text_write(Sluice__QueryColumn *const *columns, size_t n);
/* Returns true if a column has this name, in any case. */
bool columns_contain(Sluice__QueryColumn *const *columns, size_t n, const char *name);

#endif
