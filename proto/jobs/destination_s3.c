/* destination_s3.c: deliveries that write objects to a bucket. */
#include <string.h>

#include "proto/jobs/columns.h"
#include "proto/jobs/defaults.h"
#include "proto/jobs/destination.h"
#include "proto/jobs/objects.h"
#include "proto/jobs/s3_auth.h"

static const struct job_option options[] = {
    OBJECTS_OPTIONS("delivery.objects", "", 0),
    OBJECTS_OPTION_GZIP("delivery.objects"),
    {"columns", "COLUMN=FIELD,...", "Parquet columns, each as COLUMN:TYPE=FIELD",
     "delivery.objects.columns", .type = &columns_type_parquet},
    {"storage-class", "CLASS", "storage class of the objects, such as GLACIER_IR",
     "delivery.objects.storage_class", .type = &job_type_string_or_none,
     .default_text = "that of the store", .feature_level = JOB_LEVEL_AWS_RESOURCES},
    {"exact-prefix", NULL, "do not append the date to a prefix without a timestamp",
     "delivery.objects.exact_prefix", .type = &job_type_flag,
     .feature_level = JOB_LEVEL_AWS_RESOURCES},
    {0},
};

static bool check_s3(const Sluice__Delivery *d, char err[ERR_MAX])
{
    return d->objects != NULL ? objects_check(d->objects, "", err)
                              : err_fail(err, "a delivery to S3 needs a bucket");
}

enum s3_auth s3_auth_get(const Sluice__Connection *c)
{
    if (c->kind != SLUICE__CONNECTION__KIND__S3) {
        return S3_AUTH_UNKNOWN;
    }
    return c->auth[0] == '\0' || strcmp(c->auth, "key") == 0 ? S3_AUTH_KEY
           : strcmp(c->auth, "session") == 0                 ? S3_AUTH_SESSION
           : strcmp(c->auth, "worker") == 0                  ? S3_AUTH_WORKER
                                                             : S3_AUTH_UNKNOWN;
}

/* An empty secret is valid, because an update without one keeps the stored secret. */
static bool is_session_secret(const char *secret)
{
    const char *colon = strchr(secret, ':');
    return secret[0] == '\0' || (colon != NULL && colon > secret && colon[1] != '\0' &&
                                 strpbrk(secret, " \t\r\n") == NULL);
}

static bool check_connection(const Sluice__Connection *c, char err[ERR_MAX])
{
    switch (s3_auth_get(c)) {
    case S3_AUTH_KEY:
        return true;
    case S3_AUTH_SESSION:
        return (c->user[0] != '\0' && is_session_secret(c->secret)) ||
               err_fail(err, "--auth session needs the access key as --user, and a secret of the "
                             "form SECRET_KEY:SESSION_TOKEN");
    case S3_AUTH_WORKER:
        return (c->user[0] == '\0' && c->secret[0] == '\0' && c->ca[0] == '\0' &&
                c->tls != SLUICE__CONNECTION__TLS__NO_VERIFY) ||
               err_fail(err, "--auth worker excludes a user, a secret, --ca and --no-verify");
    default:
        return err_fail(err, "--auth must be key, session or worker");
    }
}

const struct job_destination destination_s3 = {
    .kind = SLUICE__CONNECTION__KIND__S3,
    .noun = "s3",
    .title = "S3",
    .target = {"to", "s3://BUCKET/PREFIX", "bucket and object name prefix", "delivery.objects",
               "bucket prefix", .type = &objects_type_location},
    .options = options,
    .ignored_options = "rotate id copy-options staging staging-connection",
    .check = check_s3,
    .stores_failures = true,
    .firehose_kind = SLUICE__CONNECTION__KIND__S3,
    .address = DESTINATION_URL,
    .auth_level = 10,
    .check_connection = check_connection,
};
