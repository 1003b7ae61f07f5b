/* channel_describe.c: operations that describe and list channels. A description comes from the
 * delivery's current settings, so it shows native updates. */
#include <stdio.h>
#include <string.h>

#include "proto/aws_partition.h"
#include "proto/base.h"
#include "proto/jobs/defaults.h"
#include "proto/jobs/iceberg.h"
#include "proto/util/units.h"
#include "server/aws/kinesis/channel_impl.h"
#include "server/state/access_state.h"

enum { PAGE_MAX = 100 };

const char *const channel_formats[CHANNEL_CHOICES] = {"BYTE_ARRAY", "STRING", "JSON"};
const char *const channel_compressions[CHANNEL_CHOICES] = {"NONE", "GZIP", "ZSTD"};

const Sluice__JobInfo *channel_lookup(struct call *c)
{
    const Sluice__JobInfo *job = call_find_channel(c);
    if (job == NULL && !call_refresh(c)) {
        struct aws_text arn = call_get_channel_arn(c);
        call_fail(c, AWS_E_ResourceNotFoundException, "Channel %.*s under account %s not found.",
                  (int)min_u64(arn.n, AWS_ARN_SIZE), arn.p, c->account);
    }
    return job;
}

/* ---- descriptions ---- */

static const char *text_or_default(const char *text, const char *fallback)
{
    return text[0] != '\0' ? text : fallback;
}

static void begin_member(struct aws_writer *w, const char *key)
{
    aws_member_write_object(w, key);
}

/* AWS's status FAILED is final. A stuck delivery keeps retrying, so it is ACTIVE with a reason. */
static const char *get_status_name(const Sluice__JobStatus *status)
{
    if (status->state == JOB_STATUS(DELETING)) {
        return "DELETING";
    }
    return status->state == JOB_STATUS(CREATING) ? "CREATING" : "ACTIVE";
}

static void format_source_arn(const struct call *c, const Sluice__JobInfo *job,
                              char out[AWS_ARN_SIZE])
{
    const char *region = call_region(c);
    snprintf(out, AWS_ARN_SIZE, "arn:%s:kinesis:%.64s:%.12s:stream/%.128s", aws_partition(region),
             region, c->account, job->stream);
}

static void write_identity(struct call *c, struct aws_writer *w, const Sluice__JobInfo *job,
                           const char *status)
{
    char arn[AWS_ARN_SIZE];
    call_format_channel_arn(c, channel_get_id(job), arn);
    aws_member_write_text(w, "ChannelName", job->delivery->channel->name);
    aws_member_write_text(w, "ChannelARN", arn);
    aws_member_write_text(w, "ChannelId", channel_get_id(job));
    aws_member_write_text(w, "ChannelStatus", status);
    aws_member_write_time(w, "ChannelCreationTimestamp", (int64_t)job->created_ms);
}

static void write_sources(struct call *c, struct aws_writer *w, const Sluice__JobInfo *job,
                          bool summary)
{
    const Sluice__Delivery *d = job->delivery;
    unsigned format = d->processing != NULL ? d->processing->require : 0;
    char arn[AWS_ARN_SIZE];
    format_source_arn(c, job, arn);
    aws_member_write_list(w, summary ? "Streams" : "StreamConfigurationList");
    aws_write_object(w);
    aws_member_write_text(w, "StreamARN", arn);
    aws_member_write_time(w, "StreamCreationTimestamp", (int64_t)d->channel->stream_created_ms);
    if (!summary && format < CHANNEL_CHOICES) {
        begin_member(w, "RecordConfiguration");
        aws_member_write_text(w, "RecordFormatType", channel_formats[format]);
        aws_member_write_text(w, "GSRSchemaARN", text_or_default(d->channel->schema_arn, NULL));
        aws_write_object_end(w);
    }
    aws_write_object_end(w);
    aws_write_list_end(w);
}

static void write_bucket_identity(struct call *c, struct aws_writer *w, const char *bucket,
                                  const char *owner)
{
    char arn[AWS_ARN_SIZE];
    snprintf(arn, sizeof arn, "arn:%s:s3:::%.63s", aws_partition(call_region(c)), bucket);
    aws_member_write_text(w, "BucketARN", arn);
    aws_member_write_text(w, "ExpectedBucketOwner", owner);
}

static void write_table(struct aws_writer *w, const Sluice__Delivery *d)
{
    const char *dot = strrchr(d->table->name, '.');
    struct iceberg_partitioning p;
    char err[ERR_MAX];
    aws_member_write_list(w, "S3TablesConfigurationList");
    aws_write_object(w);
    aws_member_write_text(w, "TableBucketARN", d->channel->table_bucket);
    aws_write_key(w, "Namespace");
    aws_write_text(w, d->table->name, (size_t)(dot - d->table->name));
    aws_member_write_text(w, "TableName", dot + 1);
    aws_member_write_text(w, "CompressionType", d->channel->table_compression);
    if (iceberg_parse_partitioning(d->table->partition_by, &p, err) && p.n > 0) {
        begin_member(w, "PartitionSpec");
        aws_member_write_list(w, "PartitionFields");
        for (size_t i = 0; i < p.n; i++) {
            aws_write_object(w);
            aws_member_write_text(w, "Transform",
                                  p.v[i].transform == ICEBERG_HOUR ? "TIME_HOUR" : NULL);
            aws_member_write_text(w, "SourceName", p.v[i].column);
            aws_write_object_end(w);
        }
        aws_write_list_end(w);
        aws_write_object_end(w);
    }
    aws_write_object_end(w);
    aws_write_list_end(w);
}

static void write_storage(struct call *c, struct aws_writer *w, const Sluice__Delivery *d)
{
    const Sluice__DeliveryChannel *channel = d->channel;
    unsigned compression = d->objects->compression;
    begin_member(w, "StorageConfiguration");
    write_bucket_identity(c, w, d->objects->bucket, channel->bucket_owner);
    aws_member_write_text(w, "OutputKeyTemplate", channel->key_template);
    aws_member_write_text(w, "StorageClass",
                          text_or_default(d->objects->storage_class, "STANDARD"));
    aws_member_write_text(w, "CompressionType",
                          compression < CHANNEL_CHOICES ? channel_compressions[compression] : NULL);
    aws_write_object_end(w);
}

static void write_s3_destination(struct call *c, struct aws_writer *w, const Sluice__Delivery *d)
{
    const Sluice__DeliveryChannel *channel = d->channel;
    const Sluice__DeliveryObjects *failed = d->backup != NULL ? d->backup : d->objects;
    uint64_t ms = d->buffer_ms != 0 ? d->buffer_ms : DELIVERY_DEFAULT_BUFFER_MS;
    begin_member(w, channel_has_table(d) ? "S3TablesDestinationConfiguration"
                                         : "S3DestinationConfiguration");
    aws_member_write_integer(w, "DataFreshnessInSeconds", (int64_t)(ms / UNITS_SECOND_MS));
    if (failed != NULL) {
        begin_member(w, "DeadLetterQueueS3Configuration");
        write_bucket_identity(c, w, failed->bucket,
                              text_or_default(channel->dead_letter_owner, channel->bucket_owner));
        aws_member_write_text(w, "ErrorOutputPrefix", text_or_default(failed->error_prefix, NULL));
        aws_write_object_end(w);
    }
    if (channel_has_table(d)) {
        write_table(w, d);
    } else if (d->objects != NULL) {
        write_storage(c, w, d);
    }
    aws_write_object_end(w);
}

static void write_logging(struct aws_writer *w, const Sluice__DeliveryChannel *channel)
{
    begin_member(w, "LoggingConfiguration");
    begin_member(w, "CloudWatchLogs");
    aws_member_write_boolean(w, "Enabled", channel->logging);
    aws_member_write_text(w, "LogGroupName", text_or_default(channel->log_group, NULL));
    aws_member_write_text(w, "LogStreamName", text_or_default(channel->log_stream, NULL));
    aws_write_object_end(w);
    aws_write_object_end(w);
}

void channel_reply_description(struct call *c, const Sluice__JobInfo *job, const char *status,
                               const char *reason)
{
    struct aws_writer *w = call_writer(c);
    begin_member(w, "ChannelDescription");
    write_identity(c, w, job, status);
    aws_member_write_text(w, "ChannelStatusReason", reason);
    aws_member_write_text(w, "ServiceExecutionRoleARN",
                          text_or_default(job->role, job->delivery->channel->role));
    write_sources(c, w, job, false);
    write_s3_destination(c, w, job->delivery);
    write_logging(w, job->delivery->channel);
    aws_write_object_end(w);
    call_reply(c);
}

static void on_channel_status(struct call *c, Sluice__JobStatus *const *statuses)
{
    const Sluice__JobStatus *status = statuses[0];
    channel_reply_description(c, c->user, get_status_name(status),
                              status->state == JOB_STATUS(STUCK) ? status->reason : NULL);
}

void kinesis_DescribeChannel(struct call *c)
{
    const Sluice__JobInfo *job = channel_lookup(c);
    if (job != NULL) {
        c->user = (void *)(uintptr_t)job;
        call_job_statuses(c, &job, 1, on_channel_status);
    }
}

void channel_list_tags(struct call *c)
{
    const Sluice__JobInfo *job = channel_lookup(c);
    const struct map_resource *resource = job != NULL ? call_get_channel_tags(c, job) : NULL;
    if (resource != NULL) {
        call_write_tags(call_writer(c), resource->tags, resource->n_tags);
        call_reply(c);
    }
}

/* ---- ListChannels ---- */

struct channel_page {
    const Sluice__JobInfo *jobs[PAGE_MAX];
    size_t n;
    char next_token[AWS_NEXT_TOKEN_SIZE]; /* "" on the last page */
};

static bool matches_stream_filter(const struct call *c, const Sluice__JobInfo *job)
{
    const struct aws_value *filters = aws_member(c->input, AWS_M_StreamFilter);
    int64_t created_ms = (int64_t)job->delivery->channel->stream_created_ms;
    char arn[AWS_ARN_SIZE];
    format_source_arn(c, job, arn);
    for (uint32_t i = 0; filters != NULL && i < filters->list.n; i++) {
        const struct aws_value *filter = &filters->list.v[i];
        const struct aws_value *time = aws_member(filter, AWS_M_StreamCreationTimestamp);
        if (aws_text_is(aws_member_text(filter, AWS_M_StreamARN), arn) &&
            (time == NULL || time->integer / UNITS_SECOND_MS == created_ms / UNITS_SECOND_MS)) {
            return true;
        }
    }
    return filters == NULL;
}

/* Examines at most PAGE_MAX deliveries, starting at the name `from`, so a filtered page may be
 * short. Returns false if the call has been failed. */
static bool fill_page(struct call *c, const char *from, struct channel_page *page)
{
    size_t limit = (size_t)aws_member_integer(c->input, AWS_M_MaxResults, PAGE_MAX);
    unsigned at = call_jobs_from(c, SLUICE__JOB_KIND__DELIVERY, from);
    const struct access_object *o;
    for (size_t i = 0; (o = call_jobs_next(c, SLUICE__JOB_KIND__DELIVERY, &at)) != NULL; i++) {
        const char *name;
        job_split(o->name, &name);
        if (strncmp(name, CHANNEL_JOB_PREFIX, strlen(CHANNEL_JOB_PREFIX)) != 0) {
            break;
        }
        if (i == PAGE_MAX || page->n == limit) {
            return call_token_seal(c, name, strlen(name), page->next_token);
        }
        const Sluice__JobInfo *job = call_job_read(&c->arena, o);
        if (job == NULL) {
            call_fail(c, AWS_E_InternalFailure, "The delivery %s cannot be read.", name);
            return false;
        }
        if (channel_get_id(job) != NULL && matches_stream_filter(c, job)) {
            page->jobs[page->n++] = job;
        }
    }
    return true;
}

static void reply_page(struct call *c, Sluice__JobStatus *const *statuses)
{
    const struct channel_page *page = c->user;
    struct aws_writer *w = call_writer(c);
    aws_member_write_list(w, "ChannelSummaries");
    for (size_t i = 0; i < page->n; i++) {
        aws_write_object(w);
        write_identity(c, w, page->jobs[i], get_status_name(statuses[i]));
        aws_member_write_text(w, "ChannelDestinationType",
                              channel_has_table(page->jobs[i]->delivery) ? "S3_TABLES" : "S3");
        write_sources(c, w, page->jobs[i], true);
        aws_write_object_end(w);
    }
    aws_write_list_end(w);
    aws_member_write_text(w, "NextToken", text_or_default(page->next_token, NULL));
    call_reply(c);
}

void kinesis_ListChannels(struct call *c)
{
    struct aws_text token = aws_member_text(c->input, AWS_M_NextToken);
    char from[AWS_CURSOR_MAX + 1] = CHANNEL_JOB_PREFIX;
    size_t len = strlen(from);
    struct channel_page *page = c->user = call_room(c, sizeof *page);
    if (page == NULL || (token.p != NULL && !call_token_open(c, token, (uint8_t *)from, &len))) {
        return;
    }
    from[len] = '\0';
    if (fill_page(c, from, page)) {
        call_job_statuses(c, page->jobs, page->n, reply_page);
    }
}
