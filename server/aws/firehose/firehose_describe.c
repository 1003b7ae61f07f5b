/* firehose_describe.c: operations that describe and list delivery streams and their tags. */
#include <stdio.h>
#include <string.h>

#include "proto/base.h"
#include "proto/util/str.h"
#include "server/aws/firehose/firehose_impl.h"
#include "server/aws/firehose/firehose_write.h"
#include "server/control/jobs/own_connection_name.h"
#include "server/keys/seal.h"
#include "server/state/access_state.h"

enum { LIST_LIMIT = 10, TAGS_LIMIT = 50 };

static bool is_direct(const Sluice__JobInfo *job)
{
    return job->stream[0] == '\0';
}

/* ---- DescribeDeliveryStream ---- */

/* Firehose has no status for a delivery that fails: it stays ACTIVE and accepts records. */
static void write_status(struct aws_writer *w, const Sluice__JobStatus *status)
{
    aws_member_write_text(w, "DeliveryStreamStatus",
                          status->state == JOB_STATUS(DELETING)   ? "DELETING"
                          : status->state == JOB_STATUS(CREATING) ? "CREATING"
                                                                  : "ACTIVE");
    if (status->state == JOB_STATUS(STUCK)) {
        aws_member_write_object(w, "FailureDescription");
        aws_member_write_text(w, "Type", "UNKNOWN_ERROR");
        aws_member_write_text(w, "Details", status->reason);
        aws_write_object_end(w);
    }
}

static void write_source(struct aws_writer *w, const Sluice__JobInfo *job,
                         const struct aws_value *source)
{
    if (source == NULL) {
        return;
    }
    struct aws_text arn = aws_member_text(source, AWS_M_KinesisStreamARN),
                    role = aws_member_text(source, AWS_M_RoleARN);
    aws_member_write_object(w, "Source");
    aws_member_write_object(w, "KinesisStreamSourceDescription");
    aws_write_key(w, "KinesisStreamARN");
    aws_write_text(w, arn.p, arn.n);
    aws_write_key(w, "RoleARN");
    aws_write_text(w, role.p, role.n);
    aws_member_write_time(w, "DeliveryStartTimestamp", (int64_t)job->created_ms);
    aws_write_object_end(w);
    aws_write_object_end(w);
}

static void write_encryption(struct call *c, struct aws_writer *w, const Sluice__JobInfo *job,
                             bool encrypted)
{
    const struct map_stream *s = firehose_direct_stream(c, job);
    aws_member_write_object(w, "DeliveryStreamEncryptionConfiguration");
    if (s != NULL && s->key_name != NULL) {
        aws_member_write_text(w, "KeyARN", s->key_name);
        aws_member_write_text(w, "KeyType", "CUSTOMER_MANAGED_CMK");
        aws_member_write_text(w, "Status", "ENABLED");
    } else {
        aws_member_write_text(w, "KeyType", encrypted ? "AWS_OWNED_CMK" : NULL);
        aws_member_write_text(w, "Status", encrypted ? "ENABLED" : "DISABLED");
    }
    aws_write_object_end(w);
}

/* AWS describes Splunk's token, and Terraform plans an update whenever it is missing. Returns NULL
 * unless the caller may obtain the secret. The caller wipes and frees the result. */
static char *read_splunk_token(const struct call *c, const Sluice__JobInfo *job)
{
    struct lane *lane = c->k->lane;
    const struct rights r = lane_rights(lane);
    bool allowed = job->delivery->to == SLUICE__CONNECTION__KIND__SPLUNK &&
                   rights_on_connection(&r, &c->caller, "sluice:ShareConnectionSecret",
                                        job->account, job->delivery->connection, NULL) == 0;
    return allowed ? own_connection_read_secret(lane->map, sealer_keys(lane->sealer), job) : NULL;
}

static void write_destination(struct aws_writer *w, const struct firehose_destination *d,
                              const char *token)
{
    static const char configuration[] = "Configuration";
    char key[80];
    const char *name = aws_member_names[d->member];
    snprintf(key, sizeof key, "%.*sDescription", (int)(strlen(name) - strlen(configuration)), name);
    aws_member_write_list(w, "Destinations");
    aws_write_object(w);
    aws_member_write_text(w, "DestinationId", "destinationId-000000000001");
    firehose_write_destination(w, key, d->v, token);
    if (d->member == AWS_M_ExtendedS3DestinationConfiguration ||
        d->member == AWS_M_S3DestinationConfiguration) {
        /* AWS returns both descriptions */
        bool extended = d->member == AWS_M_ExtendedS3DestinationConfiguration;
        firehose_write_destination(
            w, extended ? "S3DestinationDescription" : "ExtendedS3DestinationDescription", d->v,
            NULL);
    }
    aws_write_object_end(w);
    aws_write_list_end(w);
}

static void reply_description(struct call *c, Sluice__JobStatus *const *statuses)
{
    const Sluice__JobInfo *job = c->user;
    struct firehose_destination d;
    if (!destination_load(c, job, &d)) {
        return;
    }
    char text[FIREHOSE_ARN_SIZE];
    struct aws_writer *w = call_writer(c);
    aws_member_write_object(w, "DeliveryStreamDescription");
    aws_member_write_text(w, "DeliveryStreamName", job->name);
    firehose_arn(c, job->name, text);
    aws_member_write_text(w, "DeliveryStreamARN", text);
    write_status(w, statuses[0]);
    aws_member_write_text(w, "DeliveryStreamType",
                          is_direct(job) ? "DirectPut" : "KinesisStreamAsSource");
    bool as_created = job->encryption == SLUICE__JOB_INFO__ENCRYPTION__AS_CREATED;
    write_encryption(c, w, job,
                     as_created ? d.encrypted
                                : job->encryption == SLUICE__JOB_INFO__ENCRYPTION__ENABLED);
    snprintf(text, sizeof text, "%llu", (unsigned long long)job->version);
    aws_member_write_text(w, "VersionId", text);
    aws_member_write_time(w, "CreateTimestamp", (int64_t)job->created_ms);
    aws_member_write_time(w, "LastUpdateTimestamp", (int64_t)job->updated_ms);
    write_source(w, job, d.source);
    char *token = read_splunk_token(c, job);
    write_destination(w, &d, token);
    str_free_secret(token);
    aws_member_write_boolean(w, "HasMoreDestinations", false);
    aws_write_object_end(w);
    call_reply(c);
}

void firehose_DescribeDeliveryStream(struct call *c)
{
    const Sluice__JobInfo *job = firehose_delivery(c);
    if (job != NULL) {
        c->user = (void *)(uintptr_t)job;
        call_job_statuses(c, &job, 1, reply_description);
    }
}

/* ---- lists ---- */

void firehose_ListDeliveryStreams(struct call *c)
{
    struct aws_text after = aws_member_text(c->input, AWS_M_ExclusiveStartDeliveryStreamName);
    struct aws_text type = aws_member_text(c->input, AWS_M_DeliveryStreamType);
    int64_t left = aws_member_integer(c->input, AWS_M_Limit, LIST_LIMIT);
    bool more = false;
    char from[JOB_NAME_MAX + 1]; /* last name of the previous page */
    snprintf(from, sizeof from, "%.*s", (int)after.n, after.p != NULL ? after.p : "");
    struct aws_writer *w = call_writer(c);
    aws_member_write_list(w, "DeliveryStreamNames");
    unsigned at = call_jobs_from(c, SLUICE__JOB_KIND__DELIVERY, from);
    const struct access_object *o;
    while ((o = call_jobs_next(c, SLUICE__JOB_KIND__DELIVERY, &at)) != NULL) {
        const char *name;
        job_split(o->name, &name);
        const Sluice__JobInfo *job =
            strcmp(name, from) != 0 && type.p != NULL ? call_job_read(&c->arena, o) : NULL;
        bool wanted = strcmp(name, from) != 0 &&
                      (type.p == NULL ||
                       (job != NULL &&
                        aws_text_is(type, is_direct(job) ? "DirectPut" : "KinesisStreamAsSource")));
        if (wanted && left-- == 0) {
            more = true;
            break;
        }
        if (wanted) {
            aws_write_text(w, name, strlen(name));
        }
    }
    aws_write_list_end(w);
    aws_member_write_boolean(w, "HasMoreDeliveryStreams", more);
    call_reply(c);
}

void firehose_ListTagsForDeliveryStream(struct call *c)
{
    const Sluice__JobInfo *job = firehose_delivery(c);
    if (job == NULL) {
        return;
    }
    struct aws_text after = aws_member_text(c->input, AWS_M_ExclusiveStartTagKey);
    size_t limit = (size_t)aws_member_integer(c->input, AWS_M_Limit, TAGS_LIMIT), i = 0,
           written = 0;
    while (after.p != NULL && i < job->n_tags && !aws_text_is(after, job->tags[i]->key)) {
        i++;
    }
    struct aws_writer *w = call_writer(c);
    aws_member_write_list(w, "Tags");
    for (i += after.p != NULL; i < job->n_tags && written < limit; i++, written++) {
        aws_write_object(w);
        aws_member_write_text(w, "Key", job->tags[i]->key);
        aws_member_write_text(w, "Value", job->tags[i]->value);
        aws_write_object_end(w);
    }
    aws_write_list_end(w);
    aws_member_write_boolean(w, "HasMoreTags", i < job->n_tags);
    call_reply(c);
}
