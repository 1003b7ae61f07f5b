/* failure_bucket.h: stores the reports about a mapping's discarded batches in S3, with the keys and
 * the contents that Lambda uses. */
#ifndef SLUICE_FUNCTIONS_FAILURE_BUCKET_H
#define SLUICE_FUNCTIONS_FAILURE_BUCKET_H

#include "client/worker/s3_connection.h"

struct failure_bucket;

/* Opens the bucket in the mapping's settings, without any I/O. `job` must outlive the result.
 * Returns NULL and fills `err` on failure. */
struct failure_bucket *failure_bucket_open(const Sluice__JobInfo *job, const Sluice__Connection *c,
                                           const struct s3_role *role, char err[ERR_MAX]);
void failure_bucket_close(struct failure_bucket *b); /* accepts NULL */

/* Returns a report from event_failure_write() with `event` as its member "payload". Frees both
 * arguments; the caller frees the result. */
char *failure_bucket_add_payload(char *report, char *event);

/* Stores a report under a key that depends only on its contents, so a retry overwrites the object.
 * Blocks; thread-safe. Returns false and fills `err` on failure. */
bool failure_bucket_put(struct failure_bucket *b, const char *report, const atomic_bool *cancel,
                        char err[ERR_MAX]);

#endif
