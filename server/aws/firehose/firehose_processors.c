/* firehose_processors.c: converts a ProcessingConfiguration to native settings. The order of the
 * processors in the list has no effect. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "proto/base.h"
#include "proto/jobs/processing.h"
#include "proto/util/units.h"
#include "server/aws/firehose/firehose_builder.h"
#include "server/aws/firehose/firehose_function.h"

#define DECOMPRESS(name) SLUICE__DELIVERY_PROCESSING__DECOMPRESS__##name

static struct aws_text processor_parameter(const struct aws_value *processor, const char *name)
{
    const struct aws_value *list = aws_member(processor, AWS_M_Parameters);
    for (uint32_t i = 0; list != NULL && i < list->list.n; i++) {
        if (aws_text_is(aws_member_text(&list->list.v[i], AWS_M_ParameterName), name)) {
            return aws_member_text(&list->list.v[i], AWS_M_ParameterValue);
        }
    }
    return (struct aws_text){NULL, 0};
}

static uint32_t parse_count(struct delivery_builder *b, struct aws_text t)
{
    uint32_t n = 0;
    for (size_t i = 0; i < t.n; i++) {
        if (t.p[i] < '0' || t.p[i] > '9' || n > 100000) {
            builder_fail(b, "A processor parameter is not a whole number.");
            return 0;
        }
        n = n * 10 + (uint32_t)(t.p[i] - '0');
    }
    return n;
}

/* Parses a decimal number of MiB, such as "0.256". Returns bytes, or 0 if it is absent. */
static uint64_t parse_buffer_size(struct delivery_builder *b, struct aws_text t)
{
    char *text = builder_copy_text(b, t), *end;
    double mib = strtod(text, &end);
    if (strspn(text, "0123456789.") != t.n || *end != '\0' || mib > UINT32_MAX) {
        builder_fail(b, "BufferSizeInMBs must be a number, such as 0.2 or 3.");
        return 0;
    }
    return mib > 0 ? max_u64(1, (uint64_t)(mib * UNITS_MIB)) : 0;
}

static void set_transform(struct delivery_builder *b, const struct aws_value *processor)
{
    Sluice__DeliveryTransform *t = builder_alloc(b, sizeof *t);
    sluice__delivery_transform__init(t);
    struct aws_text arn = processor_parameter(processor, "LambdaArn");
    b->failed = b->failed || !firehose_resolve_function(b->call, &arn);
    t->function = builder_copy_text(b, arn);
    if (t->function[0] == '\0') {
        builder_fail(b, "A processor of type Lambda needs the parameter LambdaArn.");
    }
    t->retries = parse_count(b, processor_parameter(processor, "NumberOfRetries"));
    t->buffer_bytes = parse_buffer_size(b, processor_parameter(processor, "BufferSizeInMBs"));
    b->out->delivery.transform = t;
}

/* Sets up dynamic partitioning. AWS has one query for all partition keys; a delivery needs one for
 * each key that the prefix names. */
static void set_partitions(struct delivery_builder *b, const struct aws_value *processor)
{
    static const char mark[] = "!{partitionKeyFromQuery:";
    Sluice__DeliveryObjects *o = b->out->delivery.objects;
    char *query = builder_copy_text(b, processor_parameter(processor, "MetadataExtractionQuery"));
    if (o == NULL) {
        builder_fail(b, "Partition keys are supported only for deliveries to S3.");
        return;
    }
    size_t most = 0;
    for (const char *at = o->prefix; (at = strstr(at, mark)) != NULL; at++) {
        most++;
    }
    o->partitions = builder_alloc(b, most * sizeof *o->partitions + 1);
    for (const char *at = o->prefix; !b->failed && (at = strstr(at, mark)) != NULL; at++) {
        const char *key = at + strlen(mark);
        int n = (int)strcspn(key, "}");
        Sluice__DeliveryObjects__Partition *p = builder_alloc(b, sizeof *p);
        sluice__delivery_objects__partition__init(p);
        p->name = builder_copy_text(b, (struct aws_text){key, (size_t)n});
        size_t size = strlen(query) + (size_t)n + 16;
        p->query = builder_alloc(b, size);
        if (!b->failed) {
            snprintf(p->query, size, "%s | .[\"%.*s\"]", query, n, key);
            o->partitions[o->n_partitions++] = p;
        }
    }
}

static void set_line_format(struct delivery_builder *b, const struct aws_value *processor)
{
    Sluice__Delivery *d = &b->out->delivery;
    struct aws_text mark = processor_parameter(processor, "Delimiter");
    bool newline = mark.p == NULL || aws_text_is(mark, "\\n") || aws_text_is(mark, "\n") ||
                   aws_text_is(mark, "Cg==");
    if (!newline || (d->objects == NULL && d->splunk == NULL)) {
        builder_fail(b, "AppendDelimiterToRecord is supported only for deliveries to S3 and "
                        "Splunk, with the delimiter \\n.");
    } else if (d->objects != NULL &&
               d->objects->format != SLUICE__DELIVERY_OBJECTS__FORMAT__PARQUET) {
        d->objects->format = SLUICE__DELIVERY_OBJECTS__FORMAT__LINES;
    }
}

static Sluice__DeliveryProcessing *open_processing(struct delivery_builder *b)
{
    Sluice__Delivery *d = &b->out->delivery;
    if (d->processing == NULL) {
        d->processing = builder_alloc(b, sizeof *d->processing);
        sluice__delivery_processing__init(d->processing);
    }
    return d->processing;
}

static void set_deaggregation(struct delivery_builder *b, const struct aws_value *processor)
{
    const char *type = builder_copy_text(b, processor_parameter(processor, "SubRecordType"));
    char setting[2 * SPLIT_SETTING_MAX] = "json", err[ERR_MAX];
    struct split_rule rule;
    if (strcasecmp(type, "DELIMITED") == 0) {
        snprintf(setting, sizeof setting, "base64:%.*s", SPLIT_SETTING_MAX,
                 builder_copy_text(b, processor_parameter(processor, "Delimiter")));
    } else if (strcasecmp(type, "JSON") != 0) {
        builder_fail(b,
                     "RecordDeAggregation needs the parameter SubRecordType: JSON or DELIMITED.");
    }
    if (!processing_parse_split(setting, &rule, err)) {
        builder_fail(b, "SubRecordType DELIMITED needs the parameter Delimiter: 1 to 90 bytes, "
                        "encoded in base64, such as Cg== for a newline.");
    }
    open_processing(b)->split = builder_copy_text(b, (struct aws_text){setting, strlen(setting)});
}

static void set_decompression(struct delivery_builder *b, const struct aws_value *processor)
{
    struct aws_text format = processor_parameter(processor, "CompressionFormat");
    if (format.p != NULL && strcasecmp(builder_copy_text(b, format), "GZIP") != 0) {
        builder_fail(b, "Decompression supports only the CompressionFormat GZIP.");
    }
    open_processing(b)->decompress = DECOMPRESS(GZIP);
}

static void set_log_extraction(struct delivery_builder *b, const struct aws_value *processor)
{
    const char *extract =
        builder_copy_text(b, processor_parameter(processor, "DataMessageExtraction"));
    if (strcasecmp(extract, "false") == 0) {
        return;
    }
    if (strcasecmp(extract, "true") != 0) {
        builder_fail(
            b, "CloudWatchLogProcessing needs the parameter DataMessageExtraction: true or false.");
    } else if (open_processing(b)->decompress == DECOMPRESS(NONE)) {
        builder_fail(b, "CloudWatchLogProcessing also needs the processor Decompression.");
    } else {
        open_processing(b)->decompress = DECOMPRESS(LOG_MESSAGES);
    }
}

/* All types of the API model, in the order in which they apply to a record. */
static const struct {
    const char *type;
    void (*apply)(struct delivery_builder *b, const struct aws_value *processor);
} processors[] = {
    {"Decompression", set_decompression},       {"CloudWatchLogProcessing", set_log_extraction},
    {"RecordDeAggregation", set_deaggregation}, {"Lambda", set_transform},
    {"MetadataExtraction", set_partitions},     {"AppendDelimiterToRecord", set_line_format},
};

/* Returns the number of enabled processors of a type, and sets *last if there is one. */
static unsigned find_processors(const struct aws_value *destination, const char *type,
                                const struct aws_value **last)
{
    const struct aws_value *p = aws_member(destination, AWS_M_ProcessingConfiguration);
    const struct aws_value *list =
        aws_member_boolean(p, AWS_M_Enabled, false) ? aws_member(p, AWS_M_Processors) : NULL;
    unsigned n = 0;
    for (uint32_t i = 0; list != NULL && i < list->list.n; i++) {
        if (aws_text_is(aws_member_text(&list->list.v[i], AWS_M_Type), type)) {
            *last = &list->list.v[i];
            n++;
        }
    }
    return n;
}

void builder_apply_processors(struct delivery_builder *b, const struct aws_value *v)
{
    for (size_t i = 0; i < ARRAY_LEN(processors) && !b->failed; i++) {
        const struct aws_value *processor = NULL;
        if (find_processors(v, processors[i].type, &processor) > 0) {
            processors[i].apply(b, processor);
        }
    }
}

const char *firehose_find_repeated_processor(const struct aws_value *destination)
{
    for (size_t i = 0; i < ARRAY_LEN(processors); i++) {
        const struct aws_value *processor;
        if (find_processors(destination, processors[i].type, &processor) > 1) {
            return processors[i].type;
        }
    }
    return NULL;
}
