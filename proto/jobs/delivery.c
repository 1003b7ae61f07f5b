/* delivery.c: the descriptor of deliveries. Each destination adds options of its own. */
#include <string.h>

#include "proto/jobs/columns.h"
#include "proto/jobs/defaults.h"
#include "proto/jobs/delivery_mode.h"
#include "proto/jobs/destination.h"
#include "proto/jobs/job_formats.h"
#include "proto/jobs/objects.h"
#include "proto/jobs/processing.h"

/* "function:NAME", or the name of a connection. */
static bool parse_transform(const struct job_option_value *v)
{
    Sluice__DeliveryTransform *t = job_field_open_message(v->field);
    const char *function;
    bool is_function = job_split(v->text, &function) == SLUICE__JOB_KIND__FUNCTION;
    job_string_set(&t->connection, v->text, is_function ? 0 : strlen(v->text));
    job_string_set(&t->function, function, is_function ? strlen(function) : 0);
    return true;
}

static bool format_transform(const struct job_option *o, const ProtobufCMessage *root,
                             struct strbuf *out)
{
    const Sluice__DeliveryTransform *t = job_field_get_message(job_field_find(root, o->field));
    if (t == NULL || (t->function[0] == '\0' && t->connection[0] == '\0')) {
        return false;
    }
    bool is_function = t->function[0] != '\0';
    strbuf_printf(out, "%s%s", is_function ? "function:" : "",
                  is_function ? t->function : t->connection);
    return true;
}

static const struct job_option_type type_transform = {.parse = parse_transform,
                                                      .format = format_transform};

Sluice__Connection__Kind delivery_get_backup_kind(const Sluice__Delivery *d)
{
    return d->backup_to != SLUICE__CONNECTION__KIND__ANY ? d->backup_to
                                                         : SLUICE__CONNECTION__KIND__S3;
}

Sluice__Delivery delivery_of_backup(const Sluice__Delivery *d)
{
    Sluice__Delivery backup = SLUICE__DELIVERY__INIT;
    backup.to = delivery_get_backup_kind(d);
    backup.connection = d->backup_connection;
    backup.objects = d->backup;
    backup.channel = d->channel;
    return backup;
}

static const struct job_option_type *get_backup_type(const Sluice__Delivery *d)
{
    return d != NULL && d->backup_to == SLUICE__CONNECTION__KIND__FILES ? &objects_type_files
                                                                        : &objects_type_location;
}

static bool parse_backup(const struct job_option_value *v)
{
    Sluice__Delivery *d = v->field.parent;
    if (v->text[0] == '\0') {
        job_field_clear(v->field);
        job_string_set(&d->backup_connection, "", 0);
        d->backup_to = SLUICE__CONNECTION__KIND__ANY;
        d->backup_all = false;
        return true;
    }
    bool files = strcmp(v->text, "files") == 0 || strncmp(v->text, "files:", 6) == 0;
    if (!files && strncmp(v->text, "s3://", 5) != 0) {
        return job_option_refuse(v, "s3://BUCKET/PREFIX or files:PREFIX");
    }
    Sluice__Connection__Kind kind =
        files ? SLUICE__CONNECTION__KIND__FILES : SLUICE__CONNECTION__KIND__ANY;
    if (kind != d->backup_to) { /* the stored connection is of the other kind */
        job_string_set(&d->backup_connection, "", 0);
    }
    d->backup_to = kind;
    return get_backup_type(d)->parse(v);
}

static bool format_backup(const struct job_option *o, const ProtobufCMessage *root,
                          struct strbuf *out)
{
    return get_backup_type(((const Sluice__JobInfo *)root)->delivery)->format(o, root, out);
}

static const struct job_option_type type_backup = {.parse = parse_backup, .format = format_backup};

static bool format_channel(const struct job_option *o, const ProtobufCMessage *root,
                           struct strbuf *out)
{
    const Sluice__DeliveryChannel *channel = job_field_get_message(job_field_find(root, o->field));
    if (channel != NULL) {
        strbuf_puts(out, channel->name);
    }
    return channel != NULL;
}

static const struct job_option_type type_channel = {.format = format_channel, .summarized = true};

static const char *const decompressions[] = {"none", "gzip", "cloudwatch-logs", NULL};
static const char *const requirements[] = {"any", "text", "json", NULL};
static const char *const modes[] = {"auto", "mirror", "append", NULL};

/* The ranges are those of Amazon Data Firehose. */
static const struct job_option options[] = {
    {"from", "STREAM", "stream to read", "stream", .type = &job_type_string,
     .flags = JOB_OPTION_CREATE_ONLY,
     .default_text = "accept direct puts instead of reading a stream", .refers_to = "stream",
     .json_key = "from"},
    {"to", "TARGET", "destination", "delivery.to", .type = &destination_type_to,
     .flags = JOB_OPTION_REQUIRED, .json_key = "to"},
    {"connection", "NAME", "connection to the destination", "delivery.connection",
     .type = &job_type_string, .default_text = "the default connection of that kind",
     .refers_to = "connection"},
    JOB_OPTION_START("delivery"),
    JOB_OPTION_SOURCE_FORMAT("delivery"),
    {"mode", "MODE",
     "whether a table or index follows the updates and deletes of its source, or only gains rows. "
     "'auto' mirrors views, compacted streams and change events",
     "delivery.mode", .type = &job_type_choice, .title = "the mode", .words = modes,
     .feature_level = FEATURE_LEVEL_JOB_DEFAULTS},
    {"delete-field", "FIELD",
     "write a delete as a row with its key, in which this field is true; other rows get false",
     "delivery.delete_field", .type = &job_type_string, .max = 63, .title = "the delete field",
     .feature_level = RECORD_FORMATS_LEVEL},
    {"change-fields", "PREFIX",
     "write deletes as rows, and add each change's operation, position and time as fields with "
     "this prefix",
     "delivery.change_fields", .type = &job_type_string, .max = 40,
     .title = "the prefix of the change fields", .feature_level = 16},
    {"every", "DURATION", "maximum time to buffer records before writing them",
     "delivery.buffer_ms", .type = &job_type_duration, .max = 900000,
     .title = "the buffer interval", .unit = "ms", .default_number = DELIVERY_DEFAULT_BUFFER_MS},
    {"buffer", "SIZE", "write as soon as a shard has buffered this much data",
     "delivery.buffer_bytes", .type = &job_type_size, .min = 1 << 20, .max = 128 << 20,
     .title = "the buffer size", .unit = "bytes", .default_number = DELIVERY_DEFAULT_BUFFER_BYTES},
    {"retry", "DURATION", "how long to retry a failed write", "delivery.retry_ms",
     .type = &job_type_duration, .max = 7200000, .title = "the retry duration", .unit = "ms",
     .default_number = DELIVERY_DEFAULT_RETRY_MS},
    JOB_OPTION_DEAD_LETTER("delivery"),
    {"backup", "STORE",
     "where to store undeliverable records: s3://BUCKET/PREFIX, files:PREFIX, or '' for no backup",
     "delivery.backup", "bucket prefix", .type = &type_backup},
    {"backup-connection", "NAME", "connection for --backup, instead of the default connection",
     "delivery.backup_connection", .type = &job_type_string, .refers_to = "connection"},
    {"backup-all", NULL, "store all source records in the --backup location, not only failed ones",
     "delivery.backup_all", .type = &job_type_flag},
    OBJECTS_OPTIONS("delivery.backup", "backup-", JOB_OPTION_API_ONLY),
    {"backup-columns", "COLUMN:TYPE=FIELD,...", "Parquet columns of the backup",
     "delivery.backup.columns", .type = &columns_type_parquet, .flags = JOB_OPTION_API_ONLY},
    {"backup-storage-class", "CLASS", "storage class of the backup",
     "delivery.backup.storage_class", .type = &job_type_string, .flags = JOB_OPTION_API_ONLY,
     .feature_level = JOB_LEVEL_AWS_RESOURCES},
    {"backup-exact-prefix", NULL, "do not append the date to the backup's prefix",
     "delivery.backup.exact_prefix", .type = &job_type_flag, .flags = JOB_OPTION_API_ONLY,
     .feature_level = JOB_LEVEL_AWS_RESOURCES},
    {"decompress", "FORMAT",
     "decompress each record ('cloudwatch-logs' also extracts the log messages)",
     "delivery.processing.decompress", .type = &job_type_choice, .title = "decompression",
     .words = decompressions, .feature_level = JOB_LEVEL_AWS_RESOURCES},
    {"split", "RULE",
     "split each record into several: json, lines, text:DELIMITER, base64:DELIMITER or none",
     "delivery.processing.split", .type = &job_type_string_or_none,
     .feature_level = JOB_LEVEL_AWS_RESOURCES},
    {"require", "FORMAT", "treat records that have another format as failed",
     "delivery.processing.require", .type = &job_type_choice, .title = "the required format",
     .words = requirements, .feature_level = JOB_LEVEL_AWS_RESOURCES},
    {"channel", "NAME", "name of the channel in the Kinesis API", "delivery.channel",
     .type = &type_channel, .flags = JOB_OPTION_API_ONLY, .feature_level = JOB_LEVEL_AWS_RESOURCES},
    {"transform", "FUNCTION",
     "transform the records before delivery, using function:NAME or an http connection",
     "delivery.transform", "connection function", .type = &type_transform,
     .refers_to = "connection"},
    {"transform-buffer", "SIZE", "batch size for --transform", "delivery.transform.buffer_bytes",
     .type = &job_type_size, .min = 1, .max = 6 << 20, .title = "the transform batch size",
     .unit = "bytes", .default_number = DELIVERY_DEFAULT_TRANSFORM_BYTES},
    {"transform-retries", "N", "number of retries when --transform fails",
     "delivery.transform.retries", .type = &job_type_number, .flags = JOB_OPTION_API_ONLY, .min = 1,
     .max = 300, .title = "the number of transform retries",
     .default_number = DELIVERY_DEFAULT_TRANSFORM_RETRIES},
    {"keep-aggregates", NULL, "write aggregated records without unpacking them",
     "delivery.keep_aggregates", .type = &job_type_flag, .flags = JOB_OPTION_API_ONLY},
    JOB_OPTION_ROLE,
    JOB_OPTION_TAGS,
    {0},
};

static bool check_delivery(const Sluice__JobInfo *job, char err[ERR_MAX])
{
    const Sluice__Delivery *d = job->delivery;
    if (!destination_check(job, err) || !processing_check(d, err)) {
        return false;
    }
    if (d->mode == SLUICE__DELIVERY__MODE__MIRROR && !delivery_can_mirror(d)) {
        return err_fail(err, "only PostgreSQL and OpenSearch can mirror a table; for this "
                             "destination, use --mode append");
    }
    if (d->mode == SLUICE__DELIVERY__MODE__APPEND && delivery_applies_deletes(d)) {
        return err_fail(err, "--mode append cannot be combined with --natural-key, --key-column "
                             "or --key-as-id");
    }
    if (d->change_fields[0] != '\0' && d->to != SLUICE__CONNECTION__KIND__S3 &&
        d->to != SLUICE__CONNECTION__KIND__FILES && d->to != SLUICE__CONNECTION__KIND__ICEBERG) {
        return err_fail(err, "--change-fields needs a delivery to S3 or files, or to Iceberg");
    }
    if (d->backup != NULL && d->backup_to == SLUICE__CONNECTION__KIND__FILES) {
        return objects_check_files(d->backup, "backup ", err);
    }
    if (d->backup_to != SLUICE__CONNECTION__KIND__ANY) {
        return err_fail(err, "backup_to must be FILES for a backup to files, and unset otherwise");
    }
    if (d->backup != NULL) {
        return objects_check(d->backup, "backup ", err);
    }
    return (!d->backup_all && d->backup_connection[0] == '\0') ||
           err_fail(err, "a backup needs a bucket");
}

bool delivery_ok(const Sluice__Delivery *d, char err[ERR_MAX])
{
    Sluice__JobInfo job = SLUICE__JOB_INFO__INIT;
    job.kind = SLUICE__JOB_KIND__DELIVERY;
    job.delivery = (Sluice__Delivery *)(uintptr_t)d;
    return job_ok(&job, err);
}

static bool check_change(const Sluice__JobChange *change, char err[ERR_MAX])
{
    return change->change != SLUICE__JOB_CHANGE__CHANGE__ENCRYPTION ||
           change->job->encryption == SLUICE__JOB_INFO__ENCRYPTION__ENABLED ||
           change->job->encryption == SLUICE__JOB_INFO__ENCRYPTION__DISABLED ||
           err_fail(err, "a delivery's encryption must be ENABLED or DISABLED");
}

static void list_references(const Sluice__JobInfo *job, struct job_references *out)
{
    Sluice__Delivery *d = job->delivery;
    const struct job_destination *destination = job_get_destination(job);
    job_references_add_connection(out, d->to, &d->connection);
    if (destination != NULL && destination->list_references != NULL) {
        destination->list_references(d, out);
    }
    if (d->backup != NULL) {
        job_references_add_connection(out, delivery_get_backup_kind(d), &d->backup_connection);
    }
    if (d->transform != NULL && d->transform->connection[0] != '\0') {
        job_references_add_connection(out, SLUICE__CONNECTION__KIND__HTTP,
                                      &d->transform->connection);
    }
    if (d->transform != NULL) {
        job_references_add(out, JOB_CALLS_FUNCTION, &d->transform->function, "");
    }
}

bool delivery_sends_staging_key(const Sluice__Delivery *d)
{
    const struct job_destination *destination = destination_find(d->to);
    return destination != NULL && destination->shares_secret != NULL &&
           destination->shares_secret(d);
}

static bool takes_direct_puts(const Sluice__JobInfo *job)
{
    return job->stream[0] == '\0';
}

static void write_summary(const Sluice__JobInfo *job, struct strbuf *out)
{
    strbuf_printf(out, "%s → ", takes_direct_puts(job) ? "direct puts" : job->stream);
    job_option_format(job_option_find(options, "to"), &job->base, out);
}

static const struct job_stream_action stream_actions[] = {
    {"kinesis:PutRecords", "firehose:PutRecordBatch"},
    {"kinesis:PutRecord", "firehose:PutRecord"},
    {"kinesis:StartStreamEncryption", "firehose:StartDeliveryStreamEncryption"},
    {"kinesis:StopStreamEncryption", "firehose:StopDeliveryStreamEncryption"},
    {0},
};

const struct job_descriptor delivery_descriptor = {
    .kind = SLUICE__JOB_KIND__DELIVERY,
    .noun = "delivery",
    .feature_level = 8,
    .size_max = 24 << 10,
    .options = options,
    .internal_fields = "delivery.backup_to delivery.aws delivery.formats "
                       "delivery.objects.format_stated delivery.objects.checks_lines "
                       "delivery.backup.format_stated delivery.backup.checks_lines",
    .check = check_delivery,
    .check_change = check_change,
    .list_references = list_references,
    .has_records = takes_direct_puts,
    .write_summary = write_summary,
    .arn_service = "firehose",
    .arn_type = "deliverystream/",
    .permissions =
        {
            [JOB_OP_CREATE] = {.action = "firehose:CreateDeliveryStream"},
            [JOB_OP_UPDATE] = {.action = "firehose:UpdateDestination"},
            [JOB_OP_PAUSE] = {.action = "firehose:UpdateDestination"},
            [JOB_OP_RESUME] = {.action = "firehose:UpdateDestination"},
            [JOB_OP_SKIP] = {.action = "firehose:UpdateDestination"},
            [JOB_OP_DELETE] = {.action = "firehose:DeleteDeliveryStream"},
            [JOB_OP_TAG] = {.action = "firehose:TagDeliveryStream"},
            [JOB_OP_UNTAG] = {.action = "firehose:UntagDeliveryStream"},
            [JOB_OP_START_ENCRYPTION] = {.action = "firehose:StartDeliveryStreamEncryption"},
            [JOB_OP_STOP_ENCRYPTION] = {.action = "firehose:StopDeliveryStreamEncryption"},
            [JOB_OP_LIST] = {.action = "firehose:ListDeliveryStreams", .on_all = true},
            [JOB_OP_DESCRIBE] = {.action = "firehose:DescribeDeliveryStream"},
        },
    .stream_actions = stream_actions,
};
