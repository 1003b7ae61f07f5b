/* firehose_write.c: see firehose_write.h. */
#include "server/aws/firehose/firehose_write.h"

#include <string.h>

#include "proto/base.h"
#include "proto/jobs/defaults.h"
#include "server/aws/firehose/firehose_impl.h"

static bool is_secret(enum aws_member_id id)
{
    return id == AWS_M_Password || id == AWS_M_AccessKey || id == AWS_M_HECToken;
}

static const char *name_of(enum aws_member_id id, enum firehose_purpose purpose)
{
    static const struct {
        enum aws_member_id id;
        const char *description_name;
    } names[] = {
        {AWS_M_S3Configuration, "S3DestinationDescription"},
        {AWS_M_S3BackupConfiguration, "S3BackupDescription"},
    };
    for (size_t i = 0; purpose == FIREHOSE_FOR_DESCRIPTION && i < ARRAY_LEN(names); i++) {
        if (names[i].id == id) {
            return names[i].description_name;
        }
    }
    return aws_member_names[id];
}

/* ---- defaults, which AWS describes as if they had been supplied ---- */

static void write_default_buffering(struct aws_writer *w, const struct aws_shape *shape)
{
    bool splunk = strcmp(shape->name, "SplunkBufferingHints") == 0;
    aws_write_object(w);
    aws_member_write_integer(w, "SizeInMBs", 5);
    aws_member_write_integer(w, "IntervalInSeconds", splunk ? FIREHOSE_SPLUNK_BUFFER_S : 300);
    aws_write_object_end(w);
}

static void write_default(struct aws_writer *w, const struct aws_member *m)
{
    switch (m->id) {
    case AWS_M_BufferingHints:
        aws_write_key(w, "BufferingHints");
        write_default_buffering(w, m->shape);
        break;
    case AWS_M_CompressionFormat:
        aws_member_write_text(w, "CompressionFormat", "UNCOMPRESSED");
        break;
    case AWS_M_EncryptionConfiguration:
        aws_member_write_object(w, "EncryptionConfiguration");
        aws_member_write_text(w, "NoEncryptionConfig", "NoEncryption");
        aws_write_object_end(w);
        break;
    case AWS_M_CloudWatchLoggingOptions:
        aws_member_write_object(w, "CloudWatchLoggingOptions");
        aws_member_write_boolean(w, "Enabled", false);
        aws_write_object_end(w);
        break;
    case AWS_M_S3BackupMode: /* the default is the first value of the destination's enumeration */
        aws_member_write_text(w, "S3BackupMode", m->shape->values[0]);
        break;
    case AWS_M_HECAcknowledgmentTimeoutInSeconds:
        aws_member_write_integer(w, aws_member_names[m->id], SPLUNK_DEFAULT_ACK_TIMEOUT_MS / 1000);
        break;
    case AWS_M_RetryOptions:
        aws_member_write_object(w, "RetryOptions");
        aws_member_write_integer(w, "DurationInSeconds", 300);
        aws_write_object_end(w);
        break;
    default:
        break;
    }
}

/* ---- trees ---- */

static void write_members(struct aws_writer *w, const struct aws_value *v,
                          enum firehose_purpose purpose, bool defaults)
{
    for (unsigned i = 0; i < v->shape->n_members; i++) {
        const struct aws_member *m = &v->shape->members[i];
        if (v->list.v[i].shape == NULL) {
            if (defaults) {
                write_default(w, m);
            }
        } else if (!is_secret(m->id)) {
            aws_write_key(w, name_of(m->id, purpose));
            firehose_write(w, &v->list.v[i], purpose);
        }
    }
}

/* Returns true for a bucket nested in another destination, which has its own defaults in
 * descriptions. */
static bool has_defaults(const struct aws_value *v, enum firehose_purpose purpose)
{
    return purpose == FIREHOSE_FOR_DESCRIPTION &&
           strcmp(v->shape->name, "S3DestinationConfiguration") == 0;
}

void firehose_write(struct aws_writer *w, const struct aws_value *v, enum firehose_purpose purpose)
{
    switch (v->shape->type) {
    case AWS_STRUCTURE:
        aws_write_object(w);
        write_members(w, v, purpose, has_defaults(v, purpose));
        aws_write_object_end(w);
        break;
    case AWS_LIST:
        aws_write_list(w);
        for (uint32_t i = 0; i < v->list.n; i++) {
            firehose_write(w, &v->list.v[i], purpose);
        }
        aws_write_list_end(w);
        break;
    case AWS_MAP:
        aws_write_object(w);
        for (uint32_t i = 0; i < v->list.n; i++) {
            char key[128]; /* keys are column names; a longer one is truncated */
            struct aws_text t = v->list.v[2 * i].text;
            size_t n = min_u64(t.n, sizeof key - 1);
            memcpy(key, t.p, n);
            key[n] = '\0';
            aws_write_key(w, key);
            firehose_write(w, &v->list.v[2 * i + 1], purpose);
        }
        aws_write_object_end(w);
        break;
    case AWS_INTEGER:
    case AWS_LONG:
        aws_write_integer(w, v->integer);
        break;
    case AWS_BOOLEAN:
        aws_write_boolean(w, v->boolean);
        break;
    case AWS_TIMESTAMP:
        aws_write_time(w, v->integer);
        break;
    default:
        aws_write_text(w, v->text.p != NULL ? v->text.p : "", v->text.n);
    }
}

void firehose_write_destination(struct aws_writer *w, const char *key, const struct aws_value *v,
                                const char *token)
{
    aws_member_write_object(w, key);
    write_members(w, v, FIREHOSE_FOR_DESCRIPTION, true);
    aws_member_write_text(w, "HECToken", token);
    aws_write_object_end(w);
}
