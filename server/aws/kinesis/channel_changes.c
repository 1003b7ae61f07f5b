/* channel_changes.c: operations that create, update, tag and delete channels. */
#include <stdio.h>
#include <string.h>

#include "proto/base.h"
#include "proto/util/strbuf.h"
#include "proto/util/units.h"
#include "server/aws/kinesis/channel_impl.h"
#include "server/aws/kinesis/channel_template.h"

#define CHANGE(name) SLUICE__JOB_CHANGE__CHANGE__##name

enum { FRESHNESS_DEFAULT_S = 300, FRESHNESS_MAX_S = 900, BUFFER_BYTES = 64 << 20 };

/* A JobChange and everything that it points to. Lives in the call's arena. */
struct channel_change {
    Sluice__JobChange m;
    Sluice__JobInfo job;
    Sluice__Delivery delivery;
    Sluice__DeliveryChannel channel;
    Sluice__DeliveryObjects objects, dead_letters;
    Sluice__DeliveryProcessing processing;
    Sluice__DeliveryTable table;
    char table_name[512], partition_by[4096];
    Sluice__Position start;
    struct channel_key key;
    char name[JOB_NAME_MAX + 1], default_log_group[AWS_ARN_SIZE];
};

/* The functions below that return false or NULL have failed the call. */

static bool refuse_request(struct call *c, const char *message)
{
    call_fail_text(c, AWS_E_InvalidArgumentException, message);
    return false;
}

/* `stored` is NULL for a new channel. */
static struct channel_change *begin_change(struct call *c, Sluice__JobChange__Change change,
                                           const Sluice__JobInfo *stored)
{
    struct channel_change *x = call_room(c, sizeof *x);
    if (x != NULL) {
        x->m = call_job_change(c, change, &x->job, SLUICE__JOB_KIND__DELIVERY,
                               stored != NULL ? stored->name : x->name);
        c->user = &x->job;
    }
    return x;
}

static void on_channel_stored(struct call *c, const struct sluice_result *r)
{
    if (r->code != 0) {
        call_native_empty(c, r);
        return;
    }
    /* the reply omits the settings unless the caller may describe the delivery */
    Sluice__JobInfo *job = c->user;
    job->created_ms = ((const Sluice__JobReply *)r->reply)->job->created_ms;
    channel_reply_description(c, job,
                              c->op_number == AWS_OP_CreateChannel ? "CREATING" : "UPDATING", NULL);
}

/* ---- settings ---- */

/* Leaves *out unchanged if the member is absent. */
static bool copy_member(struct call *c, const struct aws_value *v, enum aws_member_id id,
                        char **out)
{
    struct aws_text text = aws_member_text(v, id);
    *out = text.p != NULL ? call_text(c, text) : *out;
    return *out != NULL;
}

/* Returns the index of `text` among the choices, or CHANNEL_CHOICES. */
static unsigned find_choice(struct aws_text text, const char *const choices[CHANNEL_CHOICES])
{
    unsigned i = 0;
    while (i < CHANNEL_CHOICES && !aws_text_is(text, choices[i])) {
        i++;
    }
    return i;
}

static void set_default_log_names(struct channel_change *x)
{
    if (x->channel.log_group[0] == '\0') {
        snprintf(x->default_log_group, sizeof x->default_log_group, "/aws/kinesis/%.128s/%.64s",
                 x->channel.name, x->job.name + strlen(CHANNEL_JOB_PREFIX));
        x->channel.log_group = x->default_log_group;
    }
    if (x->channel.log_stream[0] == '\0') {
        x->channel.log_stream = (char *)(uintptr_t) "DestinationDelivery";
    }
}

static const struct aws_value *get_destination(const struct call *c, bool is_table)
{
    return aws_member(c->input, is_table ? AWS_M_S3TablesDestinationConfiguration
                                         : AWS_M_S3DestinationConfiguration);
}

/* Applies the members that both CreateChannel and UpdateChannel have. */
static bool set_mutable_settings(struct call *c, struct channel_change *x)
{
    const struct aws_value *s3 = get_destination(c, channel_has_table(&x->delivery));
    const struct aws_value *logs =
        aws_member(aws_member(c->input, AWS_M_LoggingConfiguration), AWS_M_CloudWatchLogs);
    int64_t seconds = aws_member_integer(s3, AWS_M_DataFreshnessInSeconds, FRESHNESS_DEFAULT_S);
    if (get_destination(c, !channel_has_table(&x->delivery)) != NULL) {
        return refuse_request(c, "A channel has either S3DestinationConfiguration or "
                                 "S3TablesDestinationConfiguration, and keeps that choice.");
    }
    if (seconds < 1 || seconds > FRESHNESS_MAX_S) {
        return refuse_request(c, "DataFreshnessInSeconds must be from 1 to 900.");
    }
    if (s3 != NULL) {
        x->delivery.buffer_ms = (uint64_t)seconds * UNITS_SECOND_MS;
    }
    x->job.delivery = &x->delivery;
    x->delivery.channel = &x->channel;
    x->channel.logging = aws_member_boolean(logs, AWS_M_Enabled, x->channel.logging);
    if (x->channel.logging) {
        set_default_log_names(x);
    }
    return copy_member(c, logs, AWS_M_LogGroupName, &x->channel.log_group) &&
           copy_member(c, logs, AWS_M_LogStreamName, &x->channel.log_stream);
}

/* Also returns false if the call will be rerun with a fresh map. */
static bool set_source_stream(struct call *c, const struct aws_value *source,
                              struct channel_change *x)
{
    struct aws_arn arn;
    if (!aws_arn_parse(aws_member_text(source, AWS_M_StreamARN), &arn) || arn.consumer.p != NULL ||
        !aws_text_is(arn.account, c->account) || !aws_text_is(arn.region, call_region(c))) {
        return refuse_request(c, "StreamARN must name a stream of your own account and region.");
    }
    const struct map_stream *stream = call_stream_known(c, c->account, arn.stream);
    if (stream == NULL) {
        if (!call_refresh(c)) {
            call_no_stream(c, arn.stream);
        }
        return false;
    }
    x->channel.stream_created_ms = stream->created_ms;
    sluice__position__init(&x->start);
    x->start.kind = SLUICE__POSITION__KIND__LATEST;
    x->delivery.start = &x->start;
    x->job.stream = call_text(c, arn.stream);
    return x->job.stream != NULL;
}

static bool set_source(struct call *c, struct channel_change *x)
{
    const struct aws_value *sources = aws_member(c->input, AWS_M_StreamConfigurationList);
    if (sources->list.n != 1) {
        return refuse_request(c, "StreamConfigurationList must have exactly one stream.");
    }
    const struct aws_value *records = aws_member(sources->list.v, AWS_M_RecordConfiguration);
    unsigned format =
        find_choice(aws_member_text(records, AWS_M_RecordFormatType), channel_formats);
    bool has_table = channel_has_table(&x->delivery);
    if (has_table && format != SLUICE__DELIVERY_PROCESSING__REQUIRE__JSON) {
        return refuse_request(c, "A channel to a table needs the RecordFormatType JSON.");
    }
    if (format == CHANNEL_CHOICES ||
        (!has_table && aws_member(records, AWS_M_GSRSchemaARN) != NULL)) {
        return refuse_request(c, "The Glue Schema Registry is not supported. Omit GSRSchemaARN, "
                                 "and use the format JSON, STRING or BYTE_ARRAY.");
    }
    sluice__delivery_processing__init(&x->processing);
    x->processing.require = (Sluice__DeliveryProcessing__Require)format;
    x->delivery.processing = &x->processing;
    return copy_member(c, records, AWS_M_GSRSchemaARN, &x->channel.schema_arn) &&
           set_source_stream(c, sources->list.v, x);
}

static bool set_bucket(struct call *c, const struct aws_value *v, Sluice__DeliveryObjects *o,
                       char **owner)
{
    sluice__delivery_objects__init(o);
    if (!copy_member(c, v, AWS_M_BucketARN, &o->bucket)) {
        return false;
    }
    o->bucket = strrchr(o->bucket, ':') + 1; /* the model's pattern requires the colon */
    return copy_member(c, v, AWS_M_ExpectedBucketOwner, owner) &&
           copy_member(c, v, AWS_M_ErrorOutputPrefix, &o->error_prefix) &&
           copy_member(c, v, AWS_M_StorageClass, &o->storage_class);
}

static bool set_storage(struct call *c, const struct aws_value *storage, struct channel_change *x)
{
    const struct channel_names names = {
        .name = x->channel.name, .id = channel_get_id(&x->job), .stream = x->job.stream};
    Sluice__DeliveryObjects *o = x->delivery.objects = &x->objects;
    char err[ERR_MAX];
    x->channel.key_template = (char *)(uintptr_t)CHANNEL_DEFAULT_TEMPLATE;
    if (!set_bucket(c, storage, o, &x->channel.bucket_owner) ||
        !copy_member(c, storage, AWS_M_OutputKeyTemplate, &x->channel.key_template)) {
        return false;
    }
    if (!channel_convert_template(x->channel.key_template, &names, &x->key, err)) {
        return refuse_request(c, err);
    }
    o->prefix = x->key.prefix;
    o->exact_prefix = true;
    o->extension = x->key.extension;
    o->error_prefix = (char *)(uintptr_t) "kinesis-channel/errors/";
    o->compression = (Sluice__DeliveryObjects__Compression)find_choice(
        aws_member_text(storage, AWS_M_CompressionType), channel_compressions);
    if (x->processing.require == SLUICE__DELIVERY_PROCESSING__REQUIRE__JSON) {
        o->format = SLUICE__DELIVERY_OBJECTS__FORMAT__LINES;
    }
    return true;
}

static bool set_table(struct call *c, const struct aws_value *tables, struct channel_change *x)
{
    if (tables->list.n != 1) {
        return refuse_request(c, "S3TablesConfigurationList must have exactly one table.");
    }
    const struct aws_value *v = tables->list.v;
    const struct aws_value *fields =
        aws_member(aws_member(v, AWS_M_PartitionSpec), AWS_M_PartitionFields);
    struct aws_text space = aws_member_text(v, AWS_M_Namespace);
    struct aws_text name = aws_member_text(v, AWS_M_TableName);
    struct strbuf text = strbuf_fixed(x->table_name, sizeof x->table_name);
    strbuf_printf(&text, "%.*s.%.*s", (int)space.n, space.p, (int)name.n, name.p);
    text = strbuf_fixed(x->partition_by, sizeof x->partition_by);
    for (uint32_t i = 0; fields != NULL && i < fields->list.n; i++) {
        name = aws_member_text(&fields->list.v[i], AWS_M_SourceName);
        strbuf_printf(&text, "%shour(%.*s)", i > 0 ? "," : "", (int)name.n, name.p);
    }
    sluice__delivery_table__init(&x->table);
    x->table.name = x->table_name;
    x->table.partition_by = x->partition_by;
    x->delivery.table = &x->table;
    return copy_member(c, v, AWS_M_TableBucketARN, &x->channel.table_bucket) &&
           copy_member(c, v, AWS_M_CompressionType, &x->channel.table_compression);
}

static bool set_destination(struct call *c, struct channel_change *x)
{
    const struct aws_value *s3 = get_destination(c, channel_has_table(&x->delivery));
    const struct aws_value *dead_letters = aws_member(s3, AWS_M_DeadLetterQueueS3Configuration);
    if (s3 == NULL) {
        return refuse_request(
            c, "A channel needs S3DestinationConfiguration or S3TablesDestinationConfiguration.");
    }
    if (aws_member(c->input, AWS_M_EncryptionConfiguration) != NULL) {
        return refuse_request(c, "EncryptionConfiguration is not supported. Omit it, and set the "
                                 "bucket's default encryption.");
    }
    x->delivery.buffer_bytes = BUFFER_BYTES;
    x->delivery.backup = dead_letters != NULL ? &x->dead_letters : NULL;
    return (channel_has_table(&x->delivery)
                ? set_table(c, aws_member(s3, AWS_M_S3TablesConfigurationList), x)
                : set_storage(c, aws_member(s3, AWS_M_StorageConfiguration), x)) &&
           (dead_letters == NULL ||
            set_bucket(c, dead_letters, &x->dead_letters, &x->channel.dead_letter_owner));
}

/* ---- operations ---- */

void kinesis_CreateChannel(struct call *c)
{
    struct channel_change *x = begin_change(c, CHANGE(CREATE), NULL);
    if (x == NULL) {
        return;
    }
    channel_format_job_name(aws_member_text(c->input, AWS_M_ChannelName), x->name);
    sluice__delivery__init(&x->delivery);
    sluice__delivery_channel__init(&x->channel);
    x->delivery.to = get_destination(c, true) != NULL ? SLUICE__CONNECTION__KIND__ICEBERG
                                                      : SLUICE__CONNECTION__KIND__S3;
    if (copy_member(c, c->input, AWS_M_ChannelName, &x->channel.name) &&
        copy_member(c, c->input, AWS_M_ServiceExecutionRoleARN, &x->channel.role) &&
        set_mutable_settings(c, x) && set_source(c, x) && set_destination(c, x) &&
        call_tags(c, &x->job.tags, &x->job.n_tags)) {
        x->job.role = x->channel.role;
        call_native(c, FRAME_JOB_CHANGE, &x->m.base, on_channel_stored);
    }
}

void kinesis_UpdateChannel(struct call *c)
{
    const Sluice__JobInfo *job = channel_lookup(c);
    struct channel_change *x = job != NULL ? begin_change(c, CHANGE(UPDATE), job) : NULL;
    if (x == NULL) {
        return;
    }
    x->m.version = job->version;
    x->job.stream = job->stream;
    x->job.role = job->role;
    x->job.output_role = job->output_role;
    x->delivery = *job->delivery;
    x->channel = *job->delivery->channel;
    if (set_mutable_settings(c, x)) {
        call_native(c, FRAME_JOB_CHANGE, &x->m.base, on_channel_stored);
    }
}

void kinesis_DeleteChannel(struct call *c)
{
    const Sluice__JobInfo *job = channel_lookup(c);
    struct channel_change *x = job != NULL ? begin_change(c, CHANGE(DELETE), job) : NULL;
    if (x != NULL) {
        call_native(c, FRAME_JOB_CHANGE, &x->m.base, call_native_empty);
    }
}

void channel_change_tags(struct call *c)
{
    const Sluice__JobInfo *job = channel_lookup(c);
    struct channel_change *x = job != NULL ? begin_change(c, CHANGE(TAG), job) : NULL;
    if (x != NULL &&
        (c->op_number == AWS_OP_TagResource ? call_tags(c, &x->job.tags, &x->job.n_tags)
                                            : call_tag_keys(c, &x->m.untag, &x->m.n_untag))) {
        call_native(c, FRAME_JOB_CHANGE, &x->m.base, call_native_empty);
    }
}
