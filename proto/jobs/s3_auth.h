/* s3_auth.h: where an S3 connection gets its key. Connection.auth holds the choice. */
#ifndef SLUICE_JOBS_S3_AUTH_H
#define SLUICE_JOBS_S3_AUTH_H

#include "sluice.pb-c.h"

enum s3_auth {
    S3_AUTH_UNKNOWN,
    S3_AUTH_KEY,     /* "key" or "": the secret is the secret key */
    S3_AUTH_SESSION, /* "session": the secret is SECRET_KEY:SESSION_TOKEN */
    S3_AUTH_WORKER   /* "worker": the worker's own credentials, if its settings allow that */
};

/* Returns S3_AUTH_UNKNOWN also for a connection of another kind. */
enum s3_auth s3_auth_get(const Sluice__Connection *c);

#endif
