/* firehose_tree.c: destination configurations as trees of values: extracted from requests, merged
 * with updates, and stored as JSON with the job. */

#include "proto/base.h"
#include "server/aws/firehose/firehose_impl.h"
#include "server/aws/firehose/firehose_write.h"

/* ---- finding the destination ---- */

/* The supported destinations, with their member in CreateDeliveryStream and in
 * UpdateDestination. */
static const struct {
    enum aws_member_id create_member, update_member;
} kinds[] = {
    {AWS_M_ExtendedS3DestinationConfiguration, AWS_M_ExtendedS3DestinationUpdate},
    {AWS_M_S3DestinationConfiguration, AWS_M_S3DestinationUpdate},
    {AWS_M_RedshiftDestinationConfiguration, AWS_M_RedshiftDestinationUpdate},
    {AWS_M_ElasticsearchDestinationConfiguration, AWS_M_ElasticsearchDestinationUpdate},
    {AWS_M_AmazonopensearchserviceDestinationConfiguration,
     AWS_M_AmazonopensearchserviceDestinationUpdate},
    {AWS_M_SplunkDestinationConfiguration, AWS_M_SplunkDestinationUpdate},
    {AWS_M_AmazonOpenSearchServerlessDestinationConfiguration,
     AWS_M_AmazonOpenSearchServerlessDestinationUpdate},
    {AWS_M_HttpEndpointDestinationConfiguration, AWS_M_HttpEndpointDestinationUpdate},
    {AWS_M_IcebergDestinationConfiguration, AWS_M_IcebergDestinationUpdate},
};

static const enum aws_member_id unsupported_members[] = {
    AWS_M_MSKSourceConfiguration,
    AWS_M_DatabaseSourceConfiguration,
    AWS_M_SnowflakeDestinationConfiguration,
    AWS_M_SnowflakeDestinationUpdate,
};

/* Counts the supported destinations in `input` into *n and sets *at to the index of the last one in
 * `kinds`. Fails the call and returns false if there is an unsupported one. */
static bool count_destinations(struct call *c, const struct aws_value *input, bool changed,
                               unsigned *n, size_t *at)
{
    for (size_t i = 0; i < ARRAY_LEN(unsupported_members); i++) {
        if (aws_member(input, unsupported_members[i]) != NULL) {
            call_fail(c, AWS_E_InvalidArgumentException,
                      "%s is not supported. Records go from a stream or direct puts to S3, "
                      "Iceberg, Redshift, OpenSearch, Splunk or an HTTP endpoint.",
                      aws_member_names[unsupported_members[i]]);
            return false;
        }
    }
    *n = 0;
    for (size_t i = 0; i < ARRAY_LEN(kinds); i++) {
        if (aws_member(input, changed ? kinds[i].update_member : kinds[i].create_member) != NULL) {
            (*n)++;
            *at = i;
        }
    }
    return true;
}

bool destination_parse(struct call *c, const struct aws_value *input,
                       struct firehose_destination *out)
{
    unsigned n;
    size_t at = 0;
    if (!count_destinations(c, input, false, &n, &at)) {
        return false;
    }
    if (n != 1) {
        call_fail_text(c, AWS_E_InvalidArgumentException,
                       "Exactly one destination configuration is supported for a Firehose.");
        return false;
    }
    *out = (struct firehose_destination){
        .member = kinds[at].create_member,
        .v = aws_member(input, kinds[at].create_member),
        .source = aws_member(input, AWS_M_KinesisStreamSourceConfiguration),
        .encrypted = aws_member(input, AWS_M_DeliveryStreamEncryptionConfigurationInput) != NULL,
    };
    return true;
}

static bool has_bucket_key(const struct aws_value *v)
{
    const struct aws_value *buckets[] = {
        v, aws_member(v, AWS_M_S3Configuration), aws_member(v, AWS_M_S3Update),
        aws_member(v, AWS_M_S3BackupConfiguration), aws_member(v, AWS_M_S3BackupUpdate)};
    bool found = false;
    for (size_t i = 0; i < ARRAY_LEN(buckets); i++) {
        found |= aws_member(aws_member(buckets[i], AWS_M_EncryptionConfiguration),
                            AWS_M_KMSEncryptionConfig) != NULL;
    }
    return found;
}

bool destination_check_request(struct call *c, const struct aws_value *v)
{
    const char *repeated = firehose_find_repeated_processor(v);
    if (repeated != NULL) {
        call_fail(c, AWS_E_InvalidArgumentException, "Only one processor of type %s is allowed.",
                  repeated);
    } else if (aws_member(v, AWS_M_VpcConfiguration) != NULL) {
        call_fail_text(c, AWS_E_InvalidArgumentException,
                       "VpcConfiguration is not supported. Omit it, and run the workers in a "
                       "network from which they can reach the destination.");
    } else if (aws_member_boolean(aws_member(v, AWS_M_SecretsManagerConfiguration), AWS_M_Enabled,
                                  false)) {
        call_fail_text(c, AWS_E_InvalidArgumentException,
                       "SecretsManagerConfiguration is not supported. Supply the secret in the "
                       "request; it is stored encrypted.");
    } else if (has_bucket_key(v)) {
        call_fail_text(c, AWS_E_InvalidArgumentException,
                       "KMSEncryptionConfig is not supported. Omit it, and make the key the "
                       "bucket's default encryption.");
    } else {
        return true;
    }
    return false;
}

/* ---- updates ---- */

/* Returns the id that a member of a configuration has in an update. */
static enum aws_member_id update_member_id(enum aws_member_id id)
{
    return id == AWS_M_S3Configuration         ? AWS_M_S3Update
           : id == AWS_M_S3BackupConfiguration ? AWS_M_S3BackupUpdate
                                               : id;
}

/* Returns `old` with the members of `change` replacing its own. Nested bucket configurations are
 * merged recursively. Returns NULL if the call has been failed. */
static const struct aws_value *merge_update(struct call *c, const struct aws_shape *shape,
                                            const struct aws_value *old,
                                            const struct aws_value *change)
{
    struct aws_value *v = call_room(c, sizeof *v + shape->n_members * sizeof *v);
    if (v == NULL) {
        return NULL;
    }
    *v = (struct aws_value){.shape = shape,
                            .list = {.v = v + 1, .n = shape->n_members, .given = shape->n_members}};
    for (unsigned i = 0; i < shape->n_members; i++) {
        const struct aws_member *m = &shape->members[i];
        enum aws_member_id id = update_member_id(m->id);
        const struct aws_value *before = aws_member(old, m->id), *now = aws_member(change, id);
        if (now != NULL && id != m->id) {
            now = merge_update(c, m->shape, before, now);
            if (now == NULL) {
                return NULL;
            }
        }
        now = now != NULL ? now : aws_member(change, m->id); /* Iceberg's bucket keeps its name */
        if (id == AWS_M_SecretsManagerConfiguration && aws_member(before, AWS_M_Enabled) == NULL) {
            before = NULL; /* releases stored it without its required member */
        }
        now = now != NULL ? now : before;
        if (now != NULL) {
            v->list.v[i] = *now;
        }
    }
    return v;
}

const struct aws_value *destination_apply_update(struct call *c, struct firehose_destination *d)
{
    unsigned n;
    size_t at = 0;
    if (!count_destinations(c, c->input, true, &n, &at)) {
        return NULL;
    }
    if (n != 1) {
        call_fail_text(c, AWS_E_InvalidArgumentException,
                       "Exactly one destination update is required.");
        return NULL;
    }
    const struct aws_value *change = aws_member(c->input, kinds[at].update_member);
    if (!destination_check_request(c, change)) {
        return NULL;
    }
    const struct aws_shape *shape = NULL;
    const struct aws_shape *input = aws_operation(AWS_FIREHOSE_CreateDeliveryStream)->input;
    bool s3 = kinds[at].create_member == AWS_M_S3DestinationConfiguration &&
              d->member == AWS_M_ExtendedS3DestinationConfiguration;
    enum aws_member_id made = s3 ? d->member : kinds[at].create_member;
    for (unsigned i = 0; i < input->n_members; i++) {
        shape = input->members[i].id == made ? input->members[i].shape : shape;
    }
    sluice_assert(shape != NULL);
    bool same = made == d->member || (made == AWS_M_ExtendedS3DestinationConfiguration &&
                                      d->member == AWS_M_S3DestinationConfiguration);
    d->v = merge_update(c, shape, same ? d->v : NULL, change);
    d->member = made;
    if (d->v == NULL) {
        return NULL;
    }
    /* a change to another kind of destination must supply all required members */
    const char *wrong = aws_validate(d->v, &c->arena);
    if (wrong != NULL) {
        call_fail_text(c, AWS_E_InvalidArgumentException, wrong);
    }
    return wrong == NULL ? change : NULL;
}

/* ---- stored JSON ---- */

enum { TEXT_MAX = 16 << 10 };

bool destination_pack(struct call *c, const char *name, const struct firehose_destination *d,
                      ProtobufCBinaryData *out)
{
    struct aws_writer w;
    aws_writer_init(&w, AWS_JSON, TEXT_MAX, NULL);
    aws_write_object(&w);
    aws_member_write_text(&w, aws_member_names[AWS_M_DeliveryStreamName], name);
    if (d->source != NULL) {
        aws_write_key(&w, aws_member_names[AWS_M_KinesisStreamSourceConfiguration]);
        firehose_write(&w, d->source, FIREHOSE_FOR_STORAGE);
    }
    if (d->encrypted) {
        aws_write_key(&w, aws_member_names[AWS_M_DeliveryStreamEncryptionConfigurationInput]);
        aws_write_object(&w);
        aws_member_write_text(&w, "KeyType", "AWS_OWNED_CMK");
        aws_write_object_end(&w);
    }
    aws_write_key(&w, aws_member_names[d->member]);
    firehose_write(&w, d->v, FIREHOSE_FOR_STORAGE);
    aws_write_object_end(&w);
    return call_finish_writer(c, &w, AWS_E_InvalidArgumentException, out);
}

const struct aws_value *destination_unpack(struct call *c, const Sluice__JobInfo *job,
                                           ProtobufCBinaryData text)
{
    if (text.len == 0) {
        struct aws_writer w;
        aws_writer_init(&w, AWS_JSON, TEXT_MAX, NULL);
        firehose_write_native(c, &w, job);
        if (!call_finish_writer(c, &w, AWS_E_InvalidArgumentException, &text)) {
            return NULL;
        }
    }
    const struct aws_value *v = NULL;
    const char *err = NULL;
    /* Decoding in place is safe, because this copy in the arena belongs to the call. */
    if (aws_decode(AWS_JSON, aws_operation(AWS_FIREHOSE_CreateDeliveryStream)->input, text.data,
                   text.len, &c->arena, &v, &err) != AWS_DECODED) {
        call_fail(c, AWS_E_InternalFailure, "The configuration of %s cannot be read%s%s", job->name,
                  err != NULL ? ": " : ".", err != NULL ? err : "");
        return NULL;
    }
    return v;
}
