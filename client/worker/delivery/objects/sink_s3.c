/* sink_s3.c: stores the objects of a batch (object_writer.h) in an S3 bucket. */
#include <stdio.h>
#include <stdlib.h>

#include "client/worker/delivery/objects/object_writer.h"
#include "client/worker/delivery/sink_outcome.h"
#include "client/worker/s3_connection.h"
#include "proto/base.h"
#include "proto/error.h"
#include "proto/util/str.h"

struct s3_sink {
    struct s3 *s3;
    struct object_writer *writer;
    char *bucket, *storage_class;
    char name[80];
};

/* Returns true if the store's error code means that it will never accept this key. */
static bool is_key_error(const char *code)
{
    static const char *const codes[] = {"KeyTooLongError",
                                        "KeyTooLong",
                                        "InvalidURI",
                                        "InvalidObjectName",
                                        "XMinioInvalidObjectName",
                                        "XMinioInvalidResourceName",
                                        "XMinioObjectExistsAsDirectory",
                                        "XMinioParentIsObject"};
    return str_in_list(code, codes, ARRAY_LEN(codes));
}

static enum object_put_result put_object(void *sink, const struct stored_object *o,
                                         struct object_error *err)
{
    struct s3_sink *p = sink;
    const struct s3_object object = {.bucket = p->bucket,
                                     .key = o->key,
                                     .data = o->data,
                                     .len = o->len,
                                     .cancel = o->cancel,
                                     .storage_class = p->storage_class};
    struct s3_error refusal = {0};
    int code = s3_put(p->s3, &object, &refusal);
    if (code == 0) {
        return OBJECT_STORED;
    }
    snprintf(err->code, sizeof err->code, "S3.%s",
             refusal.code[0] != '\0' ? refusal.code : sluice_error_name(code));
    err_set(err->message, "%s",
            refusal.message[0] != '\0' ? refusal.message : sluice_error_text(code));
    if (is_key_error(refusal.code)) {
        return OBJECT_BAD_KEY;
    }
    return code == SLUICE_E_INVALID || code == SLUICE_E_DENIED || code == SLUICE_E_NOT_FOUND
               ? OBJECT_REJECTED
               : OBJECT_UNAVAILABLE;
}

static void s3_sink_close(void *sink)
{
    struct s3_sink *p = sink;
    object_writer_close(p->writer);
    s3_close(p->s3);
    free(p->bucket);
    free(p->storage_class);
    free(p);
}

/* Returns the ExpectedBucketOwner of a channel's bucket, or "". */
static const char *get_expected_owner(const struct sink_options *o)
{
    const Sluice__DeliveryChannel *channel = o->delivery->channel;
    if (channel == NULL) {
        return "";
    }
    return o->backup && channel->dead_letter_owner[0] != '\0' ? channel->dead_letter_owner
                                                              : channel->bucket_owner;
}

static void *s3_sink_open(const struct sink_options *o, char err[ERR_MAX])
{
    const Sluice__DeliveryObjects *objects = o->delivery->objects;
    const Sluice__Connection *c = sink_connection(o, o->delivery->connection);
    if (objects == NULL || objects->bucket[0] == '\0' || c == NULL) {
        err_set(err,
                c == NULL
                    ? "the S3 connection does not exist: create it with 'sluice connection create'"
                    : "the delivery specifies no bucket");
        return NULL;
    }
    struct s3_sink *p = xcalloc(1, sizeof *p);
    p->bucket = xstrdup(objects->bucket);
    p->storage_class = xstrdup(objects->storage_class);
    snprintf(p->name, sizeof p->name, "bucket '%.63s'", p->bucket);
    const struct object_target store = {
        .self = p, .name = p->name, .long_key_code = "S3.KeyTooLongError", .put = put_object};
    p->writer = object_writer_open(o, &store, err);
    p->s3 = p->writer != NULL ? s3_connection_open(c, p->bucket, o->s3_role, 0, err) : NULL;
    if (p->s3 == NULL) {
        s3_sink_close(p);
        return NULL;
    }
    s3_expect_owner(p->s3, get_expected_owner(o));
    return p;
}

static void s3_sink_write(void *sink, struct sink_batch *b)
{
    object_writer_write(((struct s3_sink *)sink)->writer, b);
}

/* A key that may only put objects is good practice, so a denied listing is no failure. */
static enum sink_test_result s3_sink_test(const struct sink_options *o, const atomic_bool *cancel,
                                          char message[ERR_MAX])
{
    const char *bucket = o->delivery->objects != NULL ? o->delivery->objects->bucket : NULL;
    struct s3 *s3 = s3_connection_open(sink_connection(o, o->delivery->connection), bucket,
                                       o->s3_role, SINK_TEST_TIMEOUT_MS, message);
    if (s3 == NULL) {
        return SINK_TEST_FAILED;
    }
    struct s3_error err;
    int code = s3_check_access(s3, bucket, cancel, &err);
    s3_close(s3);
    message[0] = '\0';
    if (bucket != NULL) {
        err_set(message, "bucket '%s': ", bucket);
    }
    if (code == 0) {
        err_append(message, "the store accepts the access key; permission to write is not tested");
        return SINK_TEST_PASSED;
    }
    if (strcmp(err.code, "AccessDenied") == 0 || code == SLUICE_E_NOT_SUPPORTED) {
        err_append(message, "the store is reachable, but does not allow listing (%s)", err.code);
        return SINK_TEST_INCONCLUSIVE;
    }
    err_append(message, "%s (%s)", err.message, err.code);
    return SINK_TEST_FAILED;
}

const struct sink sink_s3 = {.kind = SLUICE__CONNECTION__KIND__S3,
                             .open = s3_sink_open,
                             .write = s3_sink_write,
                             .close = s3_sink_close,
                             .test = s3_sink_test,
                             .failure = "processing-failed"};
