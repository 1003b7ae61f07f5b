/* firehose_streams.c: delivery streams made, changed and deleted; their tags; and how their direct puts are encrypted. */
#include <stdlib.h>
#include <string.h>

#include "proto/base.h"
#include "server/aws/aws_ids.h"
#include "server/aws/firehose/firehose_impl.h"

static char *name_given(struct call *c)
{
    return call_text(c, aws_member_text(c->input, AWS_M_DeliveryStreamName));
}

/* ---- a change with the address that came with it ---- */

/* In the call's arena. */
struct change {
    Sluice__JobChange m;
    Sluice__JobInfo job;
};

static void done(struct call *c, const struct sluice_result *r)
{
    if (r->code != 0) {
        firehose_error(c, r);
    } else if (c->op_number == AWS_FIREHOSE_CreateDeliveryStream) {
        const struct change *x = c->user;
        char arn[FIREHOSE_ARN_SIZE];
        firehose_arn(c, x->job.name, arn);
        aws_member_write_text(call_writer(c), "DeliveryStreamARN", arn);
        call_reply(c);
    } else {
        call_reply_empty(c);
    }
}

/* The controller stores the address only if it accepts the delivery, too. */
static void submit(struct call *c, struct change *x, struct firehose_settings *s)
{
    x->job.delivery = &s->delivery;
    x->m.job = &x->job;
    x->m.connection = s->connection.kind != SLUICE__CONNECTION__KIND__ANY ? &s->connection : NULL;
    c->user = x;
    call_native(c, FRAME_JOB_CHANGE, &x->m.base, done);
}

/* ---- making and changing ---- */

/* The name at the end of the source's ARN. False: answered. */
static bool source_of(struct call *c, const struct aws_value **source, char **stream,
                      Sluice__Delivery *d)
{
    struct aws_text type = aws_member_text(c->input, AWS_M_DeliveryStreamType);
    *source = aws_member(c->input, AWS_M_KinesisStreamSourceConfiguration);
    if (type.p != NULL && !aws_text_is(type, "DirectPut") &&
        !aws_text_is(type, "KinesisStreamAsSource")) {
        call_fail(c, AWS_E_InvalidArgumentException,
                  "%.*s is not supported: a source is a stream, or DirectPut.", (int)type.n,
                  type.p);
        return false;
    }
    if (aws_text_is(type, "KinesisStreamAsSource") != (*source != NULL)) {
        call_fail_text(c, AWS_E_InvalidArgumentException,
                       "KinesisStreamSourceConfiguration belongs to the type "
                       "KinesisStreamAsSource, which needs it.");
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
    start->kind =
        SLUICE__POSITION__KIND__LATEST; /* as AWS has it; direct puts are read from the first */
    d->start = start;
    return true;
}

void firehose_CreateDeliveryStream(struct call *c)
{
    struct destination d;
    const struct aws_value *source;
    struct change *x = call_room(c, sizeof *x);
    char *name = x != NULL ? name_given(c) : NULL;
    if (name == NULL || !destination_given(c, c->input, &d)) {
        return;
    }
    if (aws_member(c->input, AWS_M_DeliveryStreamEncryptionConfigurationInput) != NULL &&
        aws_text_is(
            aws_member_text(aws_member(c->input, AWS_M_DeliveryStreamEncryptionConfigurationInput),
                            AWS_M_KeyType),
            "CUSTOMER_MANAGED_CMK")) {
        call_fail_text(
            c, AWS_E_InvalidArgumentException,
            "Set the key by StartDeliveryStreamEncryption once the delivery stream is ACTIVE.");
        return;
    }
    struct firehose_settings *s = firehose_settings(c, &d);
    if (s == NULL) {
        return;
    }
    sluice__job_change__init(&x->m);
    firehose_job(c, &x->job, name);
    x->m.change = SLUICE__JOB_CHANGE__CHANGE__CREATE;
    if (source_of(c, &source, &x->job.stream, &s->delivery) &&
        firehose_tags(c, &x->job.tags, &x->job.n_tags) &&
        destination_pack(c, name, &d, &s->delivery.aws)) {
        submit(c, x, s);
    }
}

void firehose_UpdateDestination(struct call *c)
{
    const Sluice__JobInfo *job = firehose_delivery(c);
    const struct aws_value *before = job != NULL ? destination_unpack(c, job) : NULL;
    struct destination d;
    struct change *x = before != NULL ? call_room(c, sizeof *x) : NULL;
    char *version =
        x != NULL ? call_text(c, aws_member_text(c->input, AWS_M_CurrentDeliveryStreamVersionId))
                  : NULL;
    if (version == NULL || !destination_given(c, before, &d) || !destination_updated(c, &d)) {
        return;
    }
    struct firehose_settings *s = firehose_settings(c, &d);
    if (s == NULL || !destination_pack(c, job->name, &d, &s->delivery.aws)) {
        return;
    }
    s->delivery.start = job->delivery->start;
    sluice__job_change__init(&x->m);
    firehose_job(c, &x->job, job->name);
    x->m.change = SLUICE__JOB_CHANGE__CHANGE__UPDATE;
    x->m.version = strtoull(version, NULL, 10);
    if (x->m.version != job->version) {
        call_fail(c, AWS_E_ConcurrentModificationException, "The version is %llu, not %s.",
                  (unsigned long long)job->version, version);
        return;
    }
    submit(c, x, s);
}

/* ---- deleting ---- */

void firehose_DeleteDeliveryStream(struct call *c)
{
    const Sluice__JobInfo *job = firehose_delivery(c);
    if (job == NULL) {
        return;
    }
    Sluice__JobChange m = SLUICE__JOB_CHANGE__INIT;
    Sluice__JobInfo which;
    firehose_job(c, &which, job->name);
    m.change = SLUICE__JOB_CHANGE__CHANGE__DELETE;
    m.job = &which;
    call_native(c, FRAME_JOB_CHANGE, &m.base, firehose_changed);
}

/* ---- tags ---- */

static void tag(struct call *c, Sluice__JobChange *m, Sluice__JobInfo *which)
{
    const Sluice__JobInfo *job = firehose_delivery(c);
    if (job == NULL) {
        return;
    }
    which->name = job->name;
    m->change = SLUICE__JOB_CHANGE__CHANGE__TAG;
    m->job = which;
    call_native(c, FRAME_JOB_CHANGE, &m->base, firehose_changed);
}

void firehose_TagDeliveryStream(struct call *c)
{
    Sluice__JobChange m = SLUICE__JOB_CHANGE__INIT;
    Sluice__JobInfo which;
    firehose_job(c, &which, NULL);
    if (firehose_tags(c, &which.tags, &which.n_tags)) {
        tag(c, &m, &which);
    }
}

void firehose_UntagDeliveryStream(struct call *c)
{
    const struct aws_value *keys = aws_member(c->input, AWS_M_TagKeys);
    Sluice__JobChange m = SLUICE__JOB_CHANGE__INIT;
    Sluice__JobInfo which;
    firehose_job(c, &which, NULL);
    m.untag = call_room(c, keys->list.n * sizeof *m.untag);
    for (; m.untag != NULL && m.n_untag < keys->list.n; m.n_untag++) {
        m.untag[m.n_untag] = call_text(c, keys->list.v[m.n_untag].text);
        if (m.untag[m.n_untag] == NULL) {
            return;
        }
    }
    if (m.untag != NULL) {
        tag(c, &m, &which);
    }
}

/* ---- encryption of direct puts ----
 *
 * Records are encrypted in any case. AWS's users ask for it all the same, and wait until a description says so. A key of
 * the account's own is a matter of the hidden stream. */

static void note_encryption(struct call *c)
{
    struct change *x = c->user;
    call_native(c, FRAME_JOB_CHANGE, &x->m.base, done);
}

static void key_changed(struct call *c, const struct sluice_result *r)
{
    if (r->code != 0) {
        firehose_error(c, r);
    } else {
        note_encryption(c);
    }
}

/* Returns the change that records whether encryption is on, or NULL if the call has failed. */
static struct change *encrypted(struct call *c, const Sluice__JobInfo *job, bool on)
{
    struct change *x = call_room(c, sizeof *x);
    if (x != NULL) {
        sluice__job_change__init(&x->m);
        firehose_job(c, &x->job, job->name);
        x->m.change = SLUICE__JOB_CHANGE__CHANGE__ENCRYPTION;
        x->m.job = &x->job;
        x->job.encryption =
            on ? SLUICE__JOB_INFO__ENCRYPTION__ENABLED : SLUICE__JOB_INFO__ENCRYPTION__DISABLED;
    }
    return x;
}

/* key: of the account; none: the cluster's own. */
static void encrypt(struct call *c, bool on, struct aws_text key)
{
    const Sluice__JobInfo *job = firehose_delivery(c);
    const struct map_stream *s = job != NULL ? firehose_direct(c, job) : NULL;
    if (job != NULL && s == NULL) {
        bool reads = job->stream[0] != '\0';
        call_fail(c, reads ? AWS_E_InvalidArgumentException : AWS_E_ResourceInUseException,
                  reads ? "%s reads a stream, which has its own encryption."
                        : "%s is not ACTIVE yet.",
                  job->name);
    }
    Sluice__StreamUpdate m = SLUICE__STREAM_UPDATE__INIT;
    m.key = s != NULL ? call_text(c, key) : NULL;
    struct change *x = m.key != NULL ? encrypted(c, job, on) : NULL;
    if (x == NULL) {
        return;
    }
    c->user = x;
    if (key.n == 0 && s->key_name == NULL) {
        note_encryption(c);
        return;
    }
    m.name = (char *)(uintptr_t)s->name;
    m.encryption = key.n > 0 ? SLUICE__STREAM_UPDATE__ENCRYPTION__START
                             : SLUICE__STREAM_UPDATE__ENCRYPTION__STOP;
    call_native(c, FRAME_STREAM_UPDATE, &m.base, key_changed);
}

void firehose_StartDeliveryStreamEncryption(struct call *c)
{
    const struct aws_value *v =
        aws_member(c->input, AWS_M_DeliveryStreamEncryptionConfigurationInput);
    bool own = !aws_text_is(aws_member_text(v, AWS_M_KeyType), "CUSTOMER_MANAGED_CMK");
    struct aws_text key = aws_member_text(v, AWS_M_KeyARN);
    if (!own && key.n == 0) {
        call_fail_text(c, AWS_E_InvalidArgumentException,
                       "KeyType CUSTOMER_MANAGED_CMK needs a KeyARN.");
        return;
    }
    encrypt(c, true, own ? (struct aws_text){NULL, 0} : key);
}

void firehose_StopDeliveryStreamEncryption(struct call *c)
{
    encrypt(c, false, (struct aws_text){NULL, 0});
}
