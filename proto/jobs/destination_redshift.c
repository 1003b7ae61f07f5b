/* destination_redshift.c: deliveries that stage rows in S3 and load them with COPY. */
#include <string.h>

#include "proto/jobs/columns.h"
#include "proto/jobs/destination.h"
#include "proto/jobs/objects.h"

/* If the rows are staged as Parquet, --columns describes the staged objects. */
static bool parse_columns(const struct job_option_value *v)
{
    const Sluice__DeliveryObjects *staged = ((Sluice__JobInfo *)v->root)->delivery->objects;
    if (staged == NULL || staged->format != SLUICE__DELIVERY_OBJECTS__FORMAT__PARQUET) {
        return columns_type_table.parse(v);
    }
    struct job_option_value parquet = *v;
    parquet.field = job_field_open(v->root, "delivery.objects.columns");
    return columns_type_parquet.parse(&parquet);
}

static const struct job_option_type type_columns = {
    .parse = parse_columns, .format_item = columns_format_item, .joined = true};

static const struct job_option options[] = {
    {"staging", "s3://BUCKET/PREFIX", "where rows are staged for COPY", "delivery.objects",
     "bucket prefix", .type = &objects_type_location},
    {"staging-connection", "NAME", "connection for --staging, instead of the default S3 connection",
     "delivery.staging_connection", .type = &job_type_string, .refers_to = "connection"},
    OBJECTS_OPTIONS("delivery.objects", "", 0),
    OBJECTS_OPTION_GZIP("delivery.objects"),
    {"columns", "COLUMN=FIELD,...", "table columns and the record fields that populate them",
     "delivery.table.columns", .type = &type_columns},
    {"staging-columns", "COLUMN:TYPE=FIELD,...", "Parquet columns of the staged objects",
     "delivery.objects.columns", .type = &columns_type_parquet, .flags = JOB_OPTION_API_ONLY},
    {"copy-options", "TEXT", "options for the COPY statement", "delivery.table.copy_options",
     .type = &job_type_string, .max = 2048, .title = "the COPY option string",
     .default_text = "JSON"},
    {0},
};

static bool check_redshift(const Sluice__Delivery *d, char err[ERR_MAX])
{
    if (!columns_check_table(d, err)) {
        return false;
    }
    return d->objects != NULL ? objects_check(d->objects, "staging ", err)
                              : err_fail(err, "a delivery to Redshift needs a bucket for staging");
}

static void list_references(Sluice__Delivery *d, struct job_references *out)
{
    job_references_add_connection(out, SLUICE__CONNECTION__KIND__S3, &d->staging_connection);
}

/* COPY carries the staging connection's keys, unless its options name an IAM role. */
static bool shares_secret(const Sluice__Delivery *d)
{
    return d->table == NULL || strcasestr(d->table->copy_options, "IAM_ROLE") == NULL;
}

const struct job_destination destination_redshift = {
    .kind = SLUICE__CONNECTION__KIND__REDSHIFT,
    .noun = "redshift",
    .title = "Redshift",
    .target = {"to", "redshift:TABLE", "name of the table", "delivery.table.name",
               .type = &destination_type_named, .max = 512, .title = "the table name"},
    .options = options,
    .ignored_options = "rotate id",
    .check = check_redshift,
    .list_references = list_references,
    .shares_secret = shares_secret,
    .firehose_kind = SLUICE__CONNECTION__KIND__REDSHIFT,
    .address = DESTINATION_DATABASE,
};
