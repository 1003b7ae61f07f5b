/* destination_s3.c: deliveries that write objects to a bucket. */
#include "proto/jobs/columns.h"
#include "proto/jobs/destination.h"
#include "proto/jobs/objects.h"

static const struct job_option options[] = {
    OBJECTS_OPTIONS("delivery.objects", "", 0),
    OBJECTS_OPTION_GZIP("delivery.objects"),
    {"columns", "COLUMN=FIELD,...", "Parquet columns, each as COLUMN:TYPE=FIELD",
     "delivery.objects.columns", .type = &columns_type_parquet},
    {0},
};

static bool check_s3(const Sluice__Delivery *d, char err[ERR_MAX])
{
    return d->objects != NULL ? objects_check(d->objects, "", err)
                              : err_fail(err, "a delivery to S3 needs a bucket");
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
};
