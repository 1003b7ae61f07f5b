/* table_load.h: loads a reference table as a file: CSV with a header line, or one JSON object per
 * line. */
#ifndef SLUICE_WORKER_QUERY_TABLE_LOAD_H
#define SLUICE_WORKER_QUERY_TABLE_LOAD_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "proto/util/err.h"
#include "sluice.pb-c.h"

struct s3_role;

enum { TABLE_BYTES_MAX = 64 << 20 };

/* Loads a table from the source in its settings: an S3 object, a SELECT in PostgreSQL, or inline
 * data. Decompresses gzip. Blocks, but returns soon after *cancel is set. The caller frees *data.
 * `role` may be NULL. Returns false and fills `err` on failure. */
bool table_load(const Sluice__QueryTable *t, const Sluice__JobTaskReply *task,
                const struct s3_role *role, const atomic_bool *cancel, uint8_t **data, size_t *len,
                char err[ERR_MAX]);

/* Returns true if the table needs a connection that the job's current settings do not provide. */
bool table_lacks_connection(const Sluice__QueryTable *t, const Sluice__JobTaskReply *task);

#endif
