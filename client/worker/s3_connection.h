/* s3_connection.h: opens the S3 client of a connection, and decides whether it may use the worker's
 * own AWS credentials.
 *
 * Users choose a connection's address and a job's bucket. Without a check, they could reach all
 * that the worker's role can, and collect its session token on a server of their own. The operator
 * therefore lists each permitted combination in the setting s3-role-buckets. */
#ifndef SLUICE_WORKER_S3_CONNECTION_H
#define SLUICE_WORKER_S3_CONNECTION_H

#include "client/remote/s3.h"
#include "proto/util/err.h"
#include "sluice.pb-c.h"

struct s3_role {
    const char *grants; /* "CONNECTION=ADDRESS/BUCKET,..."; the two names may end with '*' */
    struct aws_credentials *credentials;
};

/* Validates the setting. Returns false and fills `err` if it is invalid. */
bool s3_role_check_grants(const char *grants, char err[ERR_MAX]);

/* Returns a client that the caller may use for `bucket` only, or NULL with a message in `err`. Does
 * no I/O. `bucket` is NULL for a test of the connection alone. `role` may be NULL, which grants
 * nothing. A timeout of 0 selects the default. */
struct s3 *s3_connection_open(const Sluice__Connection *c, const char *bucket,
                              const struct s3_role *role, uint32_t timeout_ms, char err[ERR_MAX]);

/* Returns a copy of the connection's secret key, which the caller wipes and frees. Sets *token to
 * the session token within that copy, or to NULL. */
char *s3_connection_copy_secret(const Sluice__Connection *c, const char **token);

#endif
