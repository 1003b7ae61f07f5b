/* mapping.c: the descriptor of mappings, which call a function with the records of a stream. */
#include <stdio.h>
#include <string.h>

#include "proto/base.h"
#include "proto/job_check.h"
#include "proto/jobs/defaults.h"
#include "proto/jobs/descriptor.h"
#include "proto/jobs/objects.h"

enum { FILTERS_MAX = 10, FILTER_MAX = 4096, FAILURE_LOCATION_MAX = 320 };

/* ---- options ---- */

/* The on-failure destinations, of which a mapping has at most one. */
static const struct {
    const char *prefix, *field;
} failure_targets[] = {
    {"stream:", "mapping.failures.stream"},
    {"delivery:", "mapping.failures.delivery"},
    {"http:", "mapping.failures.connection"},
    {"s3://", "mapping.failures.bucket"},
};
static const char failure_forms[] =
    "stream:NAME, delivery:NAME, http:CONNECTION, s3://BUCKET/PREFIX or none";

static bool parse_failures(const struct job_option_value *v)
{
    const Sluice__MappingFailures *old = job_field_get_message(v->field);
    /* another bucket keeps the connection */
    if (old == NULL || old->bucket[0] == '\0' || strncmp(v->text, "s3:", strlen("s3:")) != 0) {
        job_field_clear(v->field);
    }
    for (size_t i = 0; i < ARRAY_LEN(failure_targets); i++) {
        size_t len = strlen(failure_targets[i].prefix);
        if (strncmp(v->text, failure_targets[i].prefix, len) == 0 && v->text[len] != '\0') {
            job_field_set_string(job_field_open(v->root, failure_targets[i].field), v->text + len);
            return true;
        }
    }
    return strcmp(v->text, "none") == 0 || job_option_refuse(v, failure_forms);
}

static bool format_failures(const struct job_option *o, const ProtobufCMessage *root,
                            struct strbuf *out)
{
    (void)o;
    for (size_t i = 0; i < ARRAY_LEN(failure_targets); i++) {
        const char *name = job_field_get_string(job_field_find(root, failure_targets[i].field));
        if (name[0] != '\0') {
            strbuf_printf(out, "%s%s", failure_targets[i].prefix, name);
            return true;
        }
    }
    return false;
}

static void write_failure_forms(struct strbuf *out)
{
    strbuf_puts(out, failure_forms);
}

static const struct job_option_type type_failures = {
    .parse = parse_failures, .format = format_failures, .write_forms = write_failure_forms};

/* 0 is a valid number of retries, so `gives_up` records that the option is set. */
static bool parse_retries(const struct job_option_value *v)
{
    Sluice__Mapping *m = v->field.parent;
    m->gives_up = strcmp(v->text, "unlimited") != 0;
    m->retries = 0;
    return !m->gives_up || job_type_number.parse(v);
}

static bool check_retries(const struct job_option *o, struct job_field f, char err[ERR_MAX])
{
    const Sluice__Mapping *m = f.parent;
    if (m->retries != 0 && !m->gives_up) {
        return err_fail(err, "a retry count requires gives_up to be set");
    }
    return job_type_number.check(o, f, err);
}

static void format_count(uint64_t n, struct strbuf *out)
{
    job_type_number.format_number(n, out);
}

static bool format_retries(const struct job_option *o, const ProtobufCMessage *root,
                           struct strbuf *out)
{
    const Sluice__Mapping *m = job_field_find(root, o->field).parent;
    if (m == NULL || !m->gives_up) {
        return false;
    }
    format_count(m->retries, out);
    return true;
}

static const struct job_option_type type_retries = {.parse = parse_retries,
                                                    .check = check_retries,
                                                    .format = format_retries,
                                                    .format_number = format_count};

/* The flags replace all filters. An empty one adds none. */
static bool parse_filter(const struct job_option_value *v)
{
    if (v->first) {
        job_field_clear(v->field);
    }
    if (v->text[0] != '\0') {
        job_field_append_string(v->field, v->text);
    }
    return true;
}

static bool format_filter(const void *item, struct strbuf *out)
{
    strbuf_puts(out, item);
    return true;
}

static const struct job_option_type type_filter = {.parse = parse_filter,
                                                   .format_item = format_filter};

/* The ranges are those of AWS Lambda, except that its smallest maximum age is a minute. */
static const struct job_option options[] = {
    {"from", "STREAM", "stream to read", "stream", .type = &job_type_string,
     .flags = JOB_OPTION_CREATE_ONLY | JOB_OPTION_REQUIRED, .refers_to = "stream",
     .json_key = "from"},
    {"function", "NAME", "function to call", "mapping.function", .type = &job_type_string,
     .flags = JOB_OPTION_REQUIRED, .refers_to = "function", .json_key = "function"},
    {"consumer", "NAME", "registered consumer to use for reading (enhanced fan-out)",
     "mapping.consumer", .type = &job_type_string, .flags = JOB_OPTION_CREATE_ONLY,
     .json_key = "consumer"},
    JOB_OPTION_START("mapping"),
    {"batch", "N", "maximum number of records per call", "mapping.batch_records",
     .type = &job_type_number, .min = 1, .max = 10000, .title = "the batch size", .unit = "records",
     .default_number = MAPPING_DEFAULT_BATCH_RECORDS, .json_key = "batch"},
    {"window", "DURATION", "how long to wait for a batch to fill", "mapping.window_ms",
     .type = &job_type_duration, .max = 300000, .title = "the batching window", .unit = "ms",
     .default_text = "no waiting", .json_key = "window_ms"},
    {"parallel", "N", "concurrent batches per shard (per-key order is preserved)",
     "mapping.parallel", .type = &job_type_number, .min = 1, .max = 10,
     .title = "the number of concurrent batches", .default_number = 1, .json_key = "parallel"},
    {"bisect", NULL, "split a batch in half at its first failure, and retry each half",
     "mapping.bisect", .type = &job_type_flag, .json_key = "bisect"},
    {"retries", "N", "discard a failing record after this many retries", "mapping.retries",
     .type = &type_retries, .max = 10000, .title = "the number of retries",
     .default_text = "unlimited"},
    {"max-age", "DURATION", "discard records older than this", "mapping.age_ms",
     .type = &job_type_duration, .min = 1000, .max = 604800000, .title = "the maximum record age",
     .unit = "ms", .json_key = "max_age_ms"},
    {"partial", NULL, "let the function report which records failed (batchItemFailures)",
     "mapping.partial", .type = &job_type_flag, .json_key = "partial"},
    {"filter", "JSON", "process only records that match this pattern", "mapping.filters",
     .type = &type_filter, .flags = JOB_OPTION_REPEATED},
    {"failures", "DEST", "on-failure destination for discarded batches", "mapping.failures",
     "stream delivery connection bucket", .type = &type_failures, .default_text = "log only",
     .json_key = "failures"},
    {"failures-connection", "NAME", "connection for the bucket of --failures",
     "mapping.failures.bucket_connection", .type = &job_type_string,
     .default_text = "the default S3 connection", .refers_to = "connection"},
    JOB_OPTION_DEAD_LETTER("mapping"),
    {"tumbling", "DURATION",
     "tumbling window length (state is passed between calls within a window)",
     "mapping.tumbling_ms", .type = &job_type_duration, .min = 1000, .max = 900000,
     .title = "the tumbling window", .unit = "ms", .json_key = "tumbling_ms"},
    JOB_OPTION_TAGS,
    {0},
};

/* ---- validation ---- */

static bool filters_ok(const Sluice__Mapping *m, char err[ERR_MAX])
{
    if (m->n_filters > FILTERS_MAX) {
        return err_fail(err, "there are %zu filters; the limit is %d", m->n_filters, FILTERS_MAX);
    }
    for (size_t i = 0; i < m->n_filters; i++) {
        size_t n = strlen(m->filters[i]);
        if (n == 0 || n > FILTER_MAX) {
            return err_fail(err, "a filter must be a JSON pattern of 1 to %d bytes", FILTER_MAX);
        }
    }
    return true;
}

static bool check_failure_bucket(const Sluice__MappingFailures *f, char err[ERR_MAX])
{
    if (f->bucket[0] == '\0') {
        return f->bucket_connection[0] == '\0' ||
               err_fail(err, "--failures-connection needs --failures s3://BUCKET");
    }
    char name[FAILURE_LOCATION_MAX + 1];
    snprintf(name, sizeof name, "%.*s", (int)strcspn(f->bucket, "/"), f->bucket);
    return job_text_ok("the on-failure location", f->bucket, FAILURE_LOCATION_MAX, err) &&
           objects_check_bucket("on-failure bucket", name, err);
}

static bool check_failures(const Sluice__JobInfo *job, char err[ERR_MAX])
{
    if (job->mapping->failures != NULL && !check_failure_bucket(job->mapping->failures, err)) {
        return false;
    }
    unsigned n = 0;
    for (size_t i = 0; i < ARRAY_LEN(failure_targets); i++) {
        n += job_field_get_string(job_field_find(&job->base, failure_targets[i].field))[0] != '\0';
    }
    return job->mapping->failures == NULL || n == 1 ||
           err_fail(err, "specify only one on-failure destination: a stream, a delivery, a bucket "
                         "or a connection of kind http");
}

static bool check_mapping(const Sluice__JobInfo *job, char err[ERR_MAX])
{
    const Sluice__Mapping *m = job->mapping;
    if (m->function[0] == '\0') {
        return err_fail(err, "a mapping needs the name of a function");
    }
    if (m->tumbling_ms != 0 && m->parallel > 1) {
        return err_fail(err, "tumbling windows require one batch per shard at a time (parallel 1)");
    }
    return filters_ok(m, err) && check_failures(job, err);
}

static bool check_change(const Sluice__JobChange *change, char err[ERR_MAX])
{
    return change->change != SLUICE__JOB_CHANGE__CHANGE__CREATE || change->job->stream[0] != '\0' ||
           err_fail(err, "a mapping needs the name of a stream");
}

/* ---- the descriptor ---- */

static void list_references(const Sluice__JobInfo *job, struct job_references *out)
{
    Sluice__MappingFailures *f = job->mapping->failures;
    job_references_add(out, JOB_CALLS_FUNCTION, &job->mapping->function, "");
    job_references_add(out, JOB_USES_CONSUMER, &job->mapping->consumer, "");
    if (f == NULL) {
        return;
    }
    job_references_add(out, JOB_WRITES_STREAM, &f->stream, "for failures");
    job_references_add(out, JOB_WRITES_DELIVERY, &f->delivery, "for failures");
    if (f->connection[0] != '\0') {
        job_references_add_connection(out, SLUICE__CONNECTION__KIND__HTTP, &f->connection);
    }
    if (f->bucket[0] != '\0') {
        job_references_add_connection(out, SLUICE__CONNECTION__KIND__S3, &f->bucket_connection);
    }
}

static unsigned get_feature_level(const Sluice__JobInfo *job)
{
    const Sluice__MappingFailures *f = job->mapping->failures;
    return f != NULL && f->bucket[0] != '\0' ? JOB_LEVEL_AWS_RESOURCES : 0;
}

static void write_summary(const Sluice__JobInfo *job, struct strbuf *out)
{
    strbuf_printf(out, "%s → %s", job->stream, job->mapping->function);
}

const struct job_descriptor mapping_descriptor = {
    .kind = SLUICE__JOB_KIND__MAPPING,
    .noun = "mapping",
    .feature_level = 8,
    .size_max = 24 << 10,
    .options = options,
    .internal_fields = "mapping.aws mapping.gives_up",
    .check = check_mapping,
    .check_change = check_change,
    .get_feature_level = get_feature_level,
    .list_references = list_references,
    .write_summary = write_summary,
    .arn_service = "lambda",
    .arn_type = "event-source-mapping:",
    .permissions =
        {
            [JOB_OP_CREATE] = {.action = "lambda:CreateEventSourceMapping", .on_all = true},
            [JOB_OP_UPDATE] = {.action = "lambda:UpdateEventSourceMapping"},
            [JOB_OP_PAUSE] = {.action = "lambda:UpdateEventSourceMapping"},
            [JOB_OP_RESUME] = {.action = "lambda:UpdateEventSourceMapping"},
            [JOB_OP_SKIP] = {.action = "lambda:UpdateEventSourceMapping"},
            [JOB_OP_DELETE] = {.action = "lambda:DeleteEventSourceMapping"},
            [JOB_OP_TAG] = {.action = "lambda:TagResource"},
            [JOB_OP_UNTAG] = {.action = "lambda:UntagResource"},
            [JOB_OP_LIST] = {.action = "lambda:ListEventSourceMappings", .on_all = true},
            [JOB_OP_DESCRIBE] = {.action = "lambda:GetEventSourceMapping"},
        },
};
