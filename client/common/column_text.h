/* column_text.h: columns of a stream or table as people write them:
 *
 *   id BIGINT, "order date" DATE, price DECIMAL(18,2), customer VARCHAR '$.customer.name'
 *
 * The text in quotes behind a type says where in the JSON the value is. Pure. */
#ifndef SLUICE_COLUMN_TEXT_H
#define SLUICE_COLUMN_TEXT_H

#include "proto/job.h"
#include "proto/util/err.h"

/* To be freed as a message. NULL: `why`. Whether there is such a type only DuckDB knows. */
Sluice__StreamColumns *column_text_read(const char *text, char why[ERR_MAX]);
/* What column_text_read() reads; to be freed. */
char *column_text_write(Sluice__QueryColumn *const *columns, size_t n);

#endif
