/* table_load.h: a reference table as a file: CSV with its columns' names in the first line, or a JSON object on each line. */
#ifndef SLUICE_WORKER_QUERY_TABLE_LOAD_H
#define SLUICE_WORKER_QUERY_TABLE_LOAD_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "proto/util/err.h"
#include "sluice.pb-c.h"

enum { TABLE_BYTES_MAX = 64 << 20 };

/* From where the table's settings say: an object in S3, a SELECT in PostgreSQL, or the settings themselves. What begins like gzip
 * is unpacked. Blocks; *cancel ends it soon. *data is the caller's to free. False: `why`. */
bool table_load(const Sluice__QueryTable *t, const Sluice__JobTaskReply *task,
                const atomic_bool *cancel, uint8_t **data, size_t *len, char why[ERR_MAX]);

/* If it begins like gzip, *data gets freed, and is what was packed. */
bool table_unpack(uint8_t **data, size_t *len, char why[ERR_MAX]);

#endif
