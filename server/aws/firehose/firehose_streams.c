/* firehose_streams.c: operations that create, update, delete and tag delivery streams, and set the
 * encryption of their direct puts. */
#include <stdlib.h>
#include <string.h>

#include "proto/base.h"
#include "server/aws/aws_ids.h"
#include "server/aws/endpoint/call_roles.h"
#include "server/aws/firehose/firehose_impl.h"

static char *requested_name(struct call *c)
{
    return call_text(c, aws_member_text(c->input, AWS_M_DeliveryStreamName));
}

/* ---- sending a change with its connection ---- */

/* A JobChange request and its job. Lives in the call's arena. */
struct firehose_job_change {
    Sluice__JobChange m;
    Sluice__JobInfo job;
};

static void on_job_changed(struct call *c, const struct sluice_result *r)
{
    if (r->code != 0) {
        firehose_error(c, r);
    } else if (c->op_number == AWS_FIREHOSE_CreateDeliveryStream) {
        const struct firehose_job_change *x = c->user;
        char arn[FIREHOSE_ARN_SIZE];
        firehose_arn(c, x->job.name, arn);
        aws_member_write_text(call_writer(c), "DeliveryStreamARN", arn);
        call_reply(c);
    } else {
        call_reply_empty(c);
    }
}

/* Sends the change together with the connection, if any. The controller stores the connection only
 * if it accepts the delivery. */
static void send_change(struct call *c, struct firehose_job_change *x, struct firehose_settings *s)
{
    char err[ERR_MAX];
    if (!delivery_ok(&s->delivery, err)) {
        call_fail_text(c, AWS_E_InvalidArgumentException, err);
        return;
    }
    x->job.delivery = &s->delivery;
    if (!call_name_roles(c, &x->job, s->delivery.aws, "KinesisStreamSourceConfiguration", NULL)) {
        return;
    }
    x->m.connection = s->connection.kind != SLUICE__CONNECTION__KIND__ANY ? &s->connection : NULL;
    c->user = x;
    call_native(c, FRAME_JOB_CHANGE, &x->m.base, on_job_changed);
}

/* ---- creating and updating ---- */

/* Validates the request's source. For a Kinesis source, sets *stream to the name in its ARN and
 * sets the start position. Returns false if the call has been failed. */
static bool parse_source(struct call *c, const struct aws_value **source, char **stream,
                         Sluice__Delivery *d)
{
    struct aws_text type = aws_member_text(c->input, AWS_M_DeliveryStreamType);
    *source = aws_member(c->input, AWS_M_KinesisStreamSourceConfiguration);
    if (type.p != NULL && !aws_text_is(type, "DirectPut") &&
        !aws_text_is(type, "KinesisStreamAsSource")) {
        call_fail(c, AWS_E_InvalidArgumentException,
                  "%.*s is not supported: the source must be a stream or DirectPut.", (int)type.n,
                  type.p);
        return false;
    }
    if (aws_text_is(type, "KinesisStreamAsSource") != (*source != NULL)) {
        call_fail_text(c, AWS_E_InvalidArgumentException,
                       "KinesisStreamSourceConfiguration is required for the type "
                       "KinesisStreamAsSource, and not allowed for other types.");
        return false;
    }
    if (*source == NULL) {
        return true;
    }
    struct aws_text arn = aws_member_text(*source, AWS_M_KinesisStreamARN);
    struct aws_arn parsed;
    if (c->caller.kind == CALLER_USER && aws_arn_parse(arn, &parsed) &&
        !aws_text_is(parsed.account, c->account)) {
        call_fail(c, AWS_E_InvalidArgumentException,
                  "The source must be a stream of your own account, %s.", c->account);
        return false;
    }
    const char *slash = memrchr(arn.p, '/', arn.n);
    *stream = call_text(c, (struct aws_text){slash + 1, arn.n - (size_t)(slash + 1 - arn.p)});
    Sluice__Position *start = call_room(c, sizeof *start);
    if (*stream == NULL || start == NULL) {
        return false;
    }
    sluice__position__init(start);
    /* as in AWS; direct puts are read from the first record */
    start->kind = SLUICE__POSITION__KIND__LATEST;
    d->start = start;
    return true;
}

/* Fails the call and returns false if an option for the Parquet schema cannot be honored. */
static bool check_schema(struct call *c, const struct firehose_destination *d)
{
    const char *problem = firehose_schema_problem(d);
    if (problem != NULL) {
        call_fail(c, AWS_E_InvalidArgumentException,
                  "%s: columns are inferred from the records, or declared with "
                  "'sluice delivery update NAME --columns ...'.",
                  problem);
    }
    return problem == NULL;
}

void firehose_CreateDeliveryStream(struct call *c)
{
    struct firehose_destination d;
    const struct aws_value *source;
    struct firehose_job_change *x = call_room(c, sizeof *x);
    char *name = x != NULL ? requested_name(c) : NULL;
    if (name == NULL || !destination_parse(c, c->input, &d) || !destination_check_request(c, d.v) ||
        !check_schema(c, &d)) {
        return;
    }
    if (d.member == AWS_M_SplunkDestinationConfiguration &&
        aws_member_text(d.v, AWS_M_HECToken).n == 0) {
        call_fail_text(c, AWS_E_InvalidArgumentException, "A delivery to Splunk needs HECToken.");
        return;
    }
    const struct aws_value *encryption =
        aws_member(c->input, AWS_M_DeliveryStreamEncryptionConfigurationInput);
    if (aws_text_is(aws_member_text(encryption, AWS_M_KeyType), "CUSTOMER_MANAGED_CMK") ||
        aws_member_text(encryption, AWS_M_KeyARN).n > 0) {
        call_fail_text(
            c, AWS_E_InvalidArgumentException,
            "Set the key with StartDeliveryStreamEncryption once the delivery stream is ACTIVE.");
        return;
    }
    d.created_level = c->k->lane->map != NULL ? c->k->lane->map->level : 0;
    struct firehose_settings *s = firehose_settings(c, &d);
    if (s == NULL || !destination_check_endpoint(c, d.v, NULL, &s->delivery)) {
        return;
    }
    x->m = call_job_change(c, SLUICE__JOB_CHANGE__CHANGE__CREATE, &x->job,
                           SLUICE__JOB_KIND__DELIVERY, name);
    if (parse_source(c, &source, &x->job.stream, &s->delivery) &&
        firehose_tags(c, &x->job.tags, &x->job.n_tags) &&
        destination_pack(c, name, &d, &s->delivery.aws)) {
        send_change(c, x, s);
    }
}

void firehose_UpdateDestination(struct call *c)
{
    const Sluice__JobInfo *job = firehose_delivery(c);
    struct firehose_destination d;
    const struct firehose_settings *before =
        job != NULL && destination_load(c, job, &d) ? firehose_settings(c, &d) : NULL;
    struct firehose_job_change *x = before != NULL ? call_room(c, sizeof *x) : NULL;
    char *version =
        x != NULL ? call_text(c, aws_member_text(c->input, AWS_M_CurrentDeliveryStreamVersionId))
                  : NULL;
    if (version == NULL) {
        return;
    }
    /* a delivery that an older version accepted with such an option can still be updated */
    bool had_schema_problem = firehose_schema_problem(&d) != NULL;
    const struct aws_value *change = destination_apply_update(c, &d);
    if (change == NULL || (!had_schema_problem && !check_schema(c, &d))) {
        return;
    }
    struct firehose_settings *s = firehose_settings(c, &d);
    if (s == NULL) {
        return;
    }
    firehose_settings_merge(job->delivery, before, s);
    if (!destination_check_endpoint(c, change, job, &s->delivery) ||
        !destination_pack(c, job->name, &d, &s->delivery.aws)) {
        return;
    }
    x->m = call_job_change(c, SLUICE__JOB_CHANGE__CHANGE__UPDATE, &x->job,
                           SLUICE__JOB_KIND__DELIVERY, job->name);
    x->m.version = strtoull(version, NULL, 10);
    if (x->m.version != job->version) {
        call_fail(c, AWS_E_ConcurrentModificationException, "The current version is %llu, not %s.",
                  (unsigned long long)job->version, version);
        return;
    }
    send_change(c, x, s);
}

/* ---- deleting ---- */

void firehose_DeleteDeliveryStream(struct call *c)
{
    const Sluice__JobInfo *job = firehose_delivery(c);
    if (job == NULL) {
        return;
    }
    Sluice__JobInfo which;
    Sluice__JobChange m = call_job_change(c, SLUICE__JOB_CHANGE__CHANGE__DELETE, &which,
                                          SLUICE__JOB_KIND__DELIVERY, job->name);
    m.force = aws_member_boolean(c->input, AWS_M_AllowForceDelete, false);
    call_native(c, FRAME_JOB_CHANGE, &m.base, firehose_on_changed);
}

/* ---- tags ---- */

void firehose_TagDeliveryStream(struct call *c)
{
    struct job_tag_change t = {0};
    if (firehose_tags(c, &t.add, &t.n_add)) {
        call_job_change_tags(c, firehose_delivery(c), &t, firehose_on_changed);
    }
}

void firehose_UntagDeliveryStream(struct call *c)
{
    const struct aws_value *keys = aws_member(c->input, AWS_M_TagKeys);
    struct job_tag_change t = {0};
    t.remove = call_room(c, keys->list.n * sizeof *t.remove);
    for (; t.remove != NULL && t.n_remove < keys->list.n; t.n_remove++) {
        t.remove[t.n_remove] = call_text(c, keys->list.v[t.n_remove].text);
        if (t.remove[t.n_remove] == NULL) {
            return;
        }
    }
    if (t.remove != NULL) {
        call_job_change_tags(c, firehose_delivery(c), &t, firehose_on_changed);
    }
}

/* ---- encryption of direct puts ----
 *
 * Records are always encrypted. AWS clients request encryption anyway, and wait until a description
 * reports it. A customer-managed key is a setting of the hidden stream. */

static void send_encryption_change(struct call *c)
{
    struct firehose_job_change *x = c->user;
    call_native(c, FRAME_JOB_CHANGE, &x->m.base, on_job_changed);
}

static void on_key_changed(struct call *c, const struct sluice_result *r)
{
    if (r->code != 0) {
        firehose_error(c, r);
    } else {
        send_encryption_change(c);
    }
}

/* Returns the change that records whether encryption is on, or NULL if the call has failed. */
static struct firehose_job_change *new_encryption_change(struct call *c, const Sluice__JobInfo *job,
                                                         bool on)
{
    struct firehose_job_change *x = call_room(c, sizeof *x);
    if (x != NULL) {
        x->m = call_job_change(c, SLUICE__JOB_CHANGE__CHANGE__ENCRYPTION, &x->job,
                               SLUICE__JOB_KIND__DELIVERY, job->name);
        x->job.encryption =
            on ? SLUICE__JOB_INFO__ENCRYPTION__ENABLED : SLUICE__JOB_INFO__ENCRYPTION__DISABLED;
    }
    return x;
}

/* Turns the reported encryption on or off. `key` is a KMS key of the account, or empty for the
 * cluster's own key. */
static void set_encryption(struct call *c, bool on, struct aws_text key)
{
    const Sluice__JobInfo *job = firehose_delivery(c);
    const struct map_stream *s = job != NULL ? firehose_direct_stream(c, job) : NULL;
    if (job != NULL && s == NULL) {
        bool reads = job->stream[0] != '\0';
        call_fail(c, reads ? AWS_E_InvalidArgumentException : AWS_E_ResourceInUseException,
                  reads ? "%s reads a stream, which has its own encryption."
                        : "%s is not ACTIVE yet.",
                  job->name);
    }
    Sluice__StreamUpdate m = SLUICE__STREAM_UPDATE__INIT;
    m.key = s != NULL ? call_text(c, key) : NULL;
    struct firehose_job_change *x = m.key != NULL ? new_encryption_change(c, job, on) : NULL;
    if (x == NULL) {
        return;
    }
    c->user = x;
    if (key.n == 0 && s->key_name == NULL) {
        send_encryption_change(c);
        return;
    }
    m.name = (char *)(uintptr_t)s->name;
    m.encryption = key.n > 0 ? SLUICE__STREAM_UPDATE__ENCRYPTION__START
                             : SLUICE__STREAM_UPDATE__ENCRYPTION__STOP;
    call_native(c, FRAME_STREAM_UPDATE, &m.base, on_key_changed);
}

void firehose_StartDeliveryStreamEncryption(struct call *c)
{
    const struct aws_value *v =
        aws_member(c->input, AWS_M_DeliveryStreamEncryptionConfigurationInput);
    bool own = !aws_text_is(aws_member_text(v, AWS_M_KeyType), "CUSTOMER_MANAGED_CMK");
    struct aws_text key = aws_member_text(v, AWS_M_KeyARN);
    if (own != (key.n == 0)) {
        call_fail_text(c, AWS_E_InvalidArgumentException,
                       own ? "A KeyARN needs the KeyType CUSTOMER_MANAGED_CMK."
                           : "KeyType CUSTOMER_MANAGED_CMK needs a KeyARN.");
        return;
    }
    set_encryption(c, true, key);
}

void firehose_StopDeliveryStreamEncryption(struct call *c)
{
    set_encryption(c, false, (struct aws_text){NULL, 0});
}
