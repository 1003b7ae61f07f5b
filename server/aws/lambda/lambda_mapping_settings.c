/* lambda_mapping_settings.c: converts an event source mapping between the native settings and AWS's
 * format. */
#include <jansson.h>
#include <stdio.h>
#include <string.h>

#include "proto/base.h"
#include "proto/aws_partition.h"
#include "server/aws/kinesis/kinesis_impl.h"
#include "server/aws/lambda/lambda_impl.h"

enum { RECORD_AGE_MIN_S = 60 };

static const enum aws_member_id passthrough_members[] = {AWS_M_KMSKeyArn, AWS_M_MetricsConfig,
                                                         AWS_M_LoggingConfig};

static const struct aws_value *passthrough_of(struct call *c, const Sluice__JobInfo *job)
{
    return job != NULL
               ? lambda_passthrough_load(c, AWS_LAMBDA_CreateEventSourceMapping, job->mapping->aws)
               : NULL;
}

/* ---- settings ---- */

/* Rejects members that apply only to other kinds of event source. Returns false if the call has
 * been failed. */
static bool check_supported(struct call *c)
{
    static const enum aws_member_id others[] = {
        AWS_M_ScalingConfig,
        AWS_M_Topics,
        AWS_M_Queues,
        AWS_M_SourceAccessConfigurations,
        AWS_M_SelfManagedEventSource,
        AWS_M_AmazonManagedKafkaEventSourceConfig,
        AWS_M_SelfManagedKafkaEventSourceConfig,
        AWS_M_DocumentDBEventSourceConfig,
        AWS_M_ProvisionedPollerConfig,
    };
    for (size_t i = 0; i < ARRAY_LEN(others); i++) {
        const struct aws_value *v = aws_member(c->input, others[i]);
        if (v != NULL && (v->shape->type != AWS_LIST || v->list.given > 0)) {
            call_fail(c, AWS_E_InvalidParameterValueException,
                      "%s is not supported for Kinesis event source mappings.",
                      aws_member_names[others[i]]);
            return false;
        }
    }
    return !lambda_refuse_key(c, c->input, AWS_M_KMSKeyArn);
}

/* Returns a copy of the name that follows `kind` (such as "stream/") in an ARN, or NULL if the ARN
 * is of another service or kind. */
static char *arn_resource_name(struct call *c, struct aws_text arn, const char *service,
                               const char *kind)
{
    char begin[32];
    snprintf(begin, sizeof begin, ":%s:", service);
    const char *colon = arn.n > 0 ? memrchr(arn.p, ':', arn.n) : NULL;
    size_t skip = strlen(kind);
    bool fits = colon != NULL && memmem(arn.p, arn.n, begin, strlen(begin)) != NULL &&
                (size_t)(arn.p + arn.n - colon) > skip + 1 && memcmp(colon + 1, kind, skip) == 0;
    const char *name = fits ? colon + 1 + skip : NULL;
    return fits ? call_text(c, (struct aws_text){name, (size_t)(arn.p + arn.n - name)}) : NULL;
}

/* Returns the BUCKET or BUCKET/PREFIX of an S3 ARN, or NULL. */
static char *parse_bucket_arn(struct call *c, struct aws_text arn)
{
    char start[LAMBDA_ARN_SIZE];
    size_t len =
        (size_t)snprintf(start, sizeof start, "arn:%s:s3:::", aws_partition(call_region(c)));
    bool matches = arn.n > len && memcmp(arn.p, start, len) == 0;
    return matches ? call_text(c, (struct aws_text){arn.p + len, arn.n - len}) : NULL;
}

/* Applies the request's DestinationConfig to m->failures. Returns false if the call has been
 * failed. */
static bool parse_failure_destination(struct call *c, Sluice__Mapping *m)
{
    const struct aws_value *config = aws_member(c->input, AWS_M_DestinationConfig);
    if (config == NULL) {
        return true;
    }
    if (aws_member_text(aws_member(config, AWS_M_OnSuccess), AWS_M_Destination).n > 0) {
        call_fail_text(
            c, AWS_E_InvalidParameterValueException,
            "Unsupported DestinationConfig parameter for given event source mapping type.");
        return false;
    }
    struct aws_text arn = aws_member_text(aws_member(config, AWS_M_OnFailure), AWS_M_Destination);
    const Sluice__MappingFailures *before = m->failures;
    m->failures = NULL;
    if (arn.n == 0) {
        return true;
    }
    Sluice__MappingFailures *f = call_room(c, sizeof *f);
    if (f == NULL) {
        return false;
    }
    sluice__mapping_failures__init(f);
    char *bucket = parse_bucket_arn(c, arn);
    if (bucket != NULL) {
        f->bucket = bucket;
        f->bucket_connection = before != NULL ? before->bucket_connection : f->bucket_connection;
        m->failures = f;
        return true;
    }
    char *stream = arn_resource_name(c, arn, "kinesis", "stream/");
    char *delivery =
        stream == NULL ? arn_resource_name(c, arn, "firehose", "deliverystream/") : NULL;
    if (stream == NULL && delivery == NULL) {
        call_fail_text(c, AWS_E_InvalidParameterValueException,
                       "The on-failure destination must be the ARN of a Kinesis stream, a delivery "
                       "stream or an S3 bucket. SQS and SNS are not supported.");
        return false;
    }
    f->stream = stream != NULL ? stream : f->stream;
    f->delivery = delivery != NULL ? delivery : f->delivery;
    m->failures = f;
    return true;
}

/* Applies the request's FilterCriteria to m->filters. Returns false if the call has been failed. */
static bool parse_filters(struct call *c, Sluice__Mapping *m)
{
    const struct aws_value *criteria = aws_member(c->input, AWS_M_FilterCriteria);
    const struct aws_value *all = aws_member(criteria, AWS_M_Filters);
    size_t n = all != NULL ? all->list.n : 0;
    if (criteria == NULL) {
        return true;
    }
    m->n_filters = 0;
    m->filters = n > 0 ? call_room(c, n * sizeof *m->filters) : NULL;
    for (size_t i = 0; m->filters != NULL && i < n; i++) {
        struct aws_text t = aws_member_text(&all->list.v[i], AWS_M_Pattern);
        json_t *pattern = json_loadb(t.n > 0 ? t.p : "", t.n, JSON_REJECT_DUPLICATES, NULL);
        bool ok = json_is_object(pattern);
        json_decref(pattern);
        if (!ok) {
            call_fail_text(c, AWS_E_InvalidParameterValueException,
                           "Invalid filter pattern definition.");
            return false;
        }
        m->filters[i] = call_text(c, t);
        if (m->filters[i] == NULL) {
            return false;
        }
        m->n_filters++;
    }
    return m->n_filters == n;
}

/* Applies MaximumRetryAttempts and MaximumRecordAgeInSeconds; -1 means unlimited for both. Returns
 * false if the call has been failed. */
static bool parse_retry_limits(struct call *c, Sluice__Mapping *m)
{
    const struct aws_value *in = c->input;
    if (aws_member(in, AWS_M_MaximumRetryAttempts) != NULL) {
        int64_t retries = aws_member_integer(in, AWS_M_MaximumRetryAttempts, -1);
        m->gives_up = retries >= 0;
        m->retries = retries > 0 ? (uint32_t)retries : 0;
    }
    if (aws_member(in, AWS_M_MaximumRecordAgeInSeconds) != NULL) {
        int64_t age_s = aws_member_integer(in, AWS_M_MaximumRecordAgeInSeconds, -1);
        if (age_s >= 0 && age_s < RECORD_AGE_MIN_S) {
            call_fail_text(c, AWS_E_InvalidParameterValueException,
                           "MaximumRecordAgeInSeconds must be -1, or 60 to 604800.");
            return false;
        }
        m->age_ms = age_s > 0 ? (uint64_t)age_s * 1000 : 0;
    }
    return true;
}

Sluice__Mapping *lambda_mapping_settings(struct call *c, const Sluice__JobInfo *before)
{
    Sluice__Mapping *m = call_room(c, sizeof *m);
    if (m == NULL || !check_supported(c)) {
        return NULL;
    }
    if (before != NULL) {
        *m = *before->mapping;
    } else {
        sluice__mapping__init(m);
    }
    const struct aws_value *in = c->input, *types = aws_member(in, AWS_M_FunctionResponseTypes);
    m->batch_records = (uint32_t)aws_member_integer(in, AWS_M_BatchSize, m->batch_records);
    m->window_ms = (uint64_t)aws_member_integer(in, AWS_M_MaximumBatchingWindowInSeconds,
                                                (int64_t)m->window_ms / 1000) *
                   1000;
    m->parallel = (uint32_t)aws_member_integer(in, AWS_M_ParallelizationFactor, m->parallel);
    m->bisect = aws_member_boolean(in, AWS_M_BisectBatchOnFunctionError, m->bisect);
    m->tumbling_ms = (uint64_t)aws_member_integer(in, AWS_M_TumblingWindowInSeconds,
                                                  (int64_t)m->tumbling_ms / 1000) *
                     1000;
    m->partial = types != NULL ? types->list.n > 0 : m->partial;
    bool ok = parse_retry_limits(c, m) && parse_filters(c, m) && parse_failure_destination(c, m) &&
              lambda_passthrough_store(c, passthrough_members, ARRAY_LEN(passthrough_members),
                                       passthrough_of(c, before), &m->aws);
    return ok ? m : NULL;
}

/* ---- responses ---- */

static void write_source(struct call *c, struct aws_writer *w, const Sluice__JobInfo *job)
{
    const char *region = call_region(c), *name = job->mapping->consumer;
    const struct map_stream *s = cluster_map_stream(c->k->lane->map, c->account, job->stream);
    const struct map_consumer *consumer =
        s != NULL && name[0] != '\0' ? cluster_map_consumer(s, name, strlen(name)) : NULL;
    char arn[AWS_ARN_SIZE];
    snprintf(arn, sizeof arn, "arn:%s:kinesis:%.64s:%s:stream/%s", aws_partition(region), region,
             c->account, job->stream);
    if (consumer != NULL) {
        call_consumer_arn(c, s, consumer, arn);
    }
    aws_member_write_text(w, "EventSourceArn", arn);
}

static void write_start(struct aws_writer *w, const Sluice__Position *start)
{
    if (start != NULL && start->kind == SLUICE__POSITION__KIND__LATEST) {
        aws_member_write_text(w, "StartingPosition", "LATEST");
    } else if (start != NULL && start->kind == SLUICE__POSITION__KIND__AT_TIME) {
        aws_member_write_text(w, "StartingPosition", "AT_TIMESTAMP");
        aws_member_write_time(w, "StartingPositionTimestamp", (int64_t)start->time_ms);
    } else {
        aws_member_write_text(w, "StartingPosition", "TRIM_HORIZON");
    }
}

static void write_failures(struct call *c, struct aws_writer *w, const Sluice__MappingFailures *f)
{
    const char *region = call_region(c);
    bool stream = f != NULL && f->stream[0] != '\0';
    char arn[LAMBDA_ARN_SIZE];
    aws_member_write_object(w, "DestinationConfig");
    aws_member_write_object(w, "OnFailure");
    if (stream || (f != NULL && f->delivery[0] != '\0')) {
        snprintf(arn, sizeof arn, "arn:%s:%s:%.64s:%s:%s/%s", aws_partition(region),
                 stream ? "kinesis" : "firehose", region, c->account,
                 stream ? "stream" : "deliverystream", stream ? f->stream : f->delivery);
        aws_member_write_text(w, "Destination", arn);
    } else if (f != NULL && f->bucket[0] != '\0') {
        snprintf(arn, sizeof arn, "arn:%s:s3:::%s", aws_partition(region), f->bucket);
        aws_member_write_text(w, "Destination", arn);
    }
    aws_write_object_end(w);
    aws_write_object_end(w);
}

static void write_filters(struct aws_writer *w, const Sluice__Mapping *m)
{
    if (m->n_filters == 0) {
        return;
    }
    aws_member_write_object(w, "FilterCriteria");
    aws_member_write_list(w, "Filters");
    for (size_t i = 0; i < m->n_filters; i++) {
        aws_write_object(w);
        aws_member_write_text(w, "Pattern", m->filters[i]);
        aws_write_object_end(w);
    }
    aws_write_list_end(w);
    aws_write_object_end(w);
}

static void write_numbers(struct aws_writer *w, const Sluice__Mapping *m)
{
    aws_member_write_integer(w, "BatchSize", m->batch_records > 0 ? m->batch_records : 100);
    aws_member_write_integer(w, "MaximumBatchingWindowInSeconds", (int64_t)m->window_ms / 1000);
    aws_member_write_integer(w, "ParallelizationFactor", m->parallel > 0 ? m->parallel : 1);
    aws_member_write_integer(w, "MaximumRecordAgeInSeconds",
                             m->age_ms > 0 ? (int64_t)m->age_ms / 1000 : -1);
    aws_member_write_integer(w, "MaximumRetryAttempts", m->gives_up ? (int64_t)m->retries : -1);
    aws_member_write_integer(w, "TumblingWindowInSeconds", (int64_t)m->tumbling_ms / 1000);
    aws_member_write_boolean(w, "BisectBatchOnFunctionError", m->bisect);
    aws_member_write_list(w, "FunctionResponseTypes");
    if (m->partial) {
        aws_write_text(w, "ReportBatchItemFailures", strlen("ReportBatchItemFailures"));
    }
    aws_write_list_end(w);
}

void lambda_write_mapping(struct call *c, struct aws_writer *w, const Sluice__JobInfo *job,
                          const char *state)
{
    const Sluice__Mapping *m = job->mapping;
    const char *region = call_region(c);
    char id[LAMBDA_ID_SIZE], arn[LAMBDA_ARN_SIZE];
    lambda_mapping_id(job, id);
    aws_member_write_text(w, "UUID", id);
    snprintf(arn, sizeof arn, "arn:%s:lambda:%.64s:%s:event-source-mapping:%s",
             aws_partition(region), region, c->account, id);
    aws_member_write_text(w, "EventSourceMappingArn", arn);
    write_source(c, w, job);
    lambda_function_arn(c, (struct aws_text){m->function, strlen(m->function)}, arn);
    aws_member_write_text(w, "FunctionArn", arn);
    write_start(w, m->start);
    write_numbers(w, m);
    if (aws_member(c->input, AWS_M_FilterCriteria) != NULL || lambda_may_describe(c, job)) {
        write_filters(w, m);
    }
    write_failures(c, w, m->failures);
    const struct aws_value *all = passthrough_of(c, job);
    for (size_t i = 0; i < ARRAY_LEN(passthrough_members); i++) {
        lambda_write_member(w, all, passthrough_members[i]);
    }
    aws_member_write_time(w, "LastModified", (int64_t)job->updated_ms);
    aws_member_write_text(w, "State", state);
    aws_member_write_text(w, "StateTransitionReason", "User action");
}

/* AWS keeps a failing mapping "Enabled", and reports the failure in LastProcessingResult. */
static const char *state_name(const Sluice__JobStatus *status)
{
    return status->state == JOB_STATUS(DELETING)   ? "Deleting"
           : status->state == JOB_STATUS(CREATING) ? "Creating"
           : status->state == JOB_STATUS(PAUSED)   ? "Disabled"
                                                   : "Enabled";
}

void lambda_write_mapping_status(struct call *c, struct aws_writer *w, const Sluice__JobInfo *job,
                                 const Sluice__JobStatus *status)
{
    char result[JOB_STATUS_REASON_MAX + 16];
    const Sluice__JobCounts *counts = status->counts;
    if (status->state == JOB_STATUS(STUCK)) {
        snprintf(result, sizeof result, "PROBLEM: %s", status->reason);
    } else if (status->state == JOB_STATUS(UNKNOWN)) {
        snprintf(result, sizeof result, "UNKNOWN: %s", status->reason);
    } else {
        snprintf(result, sizeof result, "%s",
                 status->state == JOB_STATUS(CREATING) ? "No records processed"
                 : counts == NULL                      ? "UNKNOWN"
                 : status->last_failed                 ? "PROBLEM: Function call failed"
                 : counts->records_out == 0            ? "No records processed"
                                                       : "OK");
    }
    lambda_write_mapping(c, w, job, state_name(status));
    aws_member_write_text(w, "LastProcessingResult", result);
}
