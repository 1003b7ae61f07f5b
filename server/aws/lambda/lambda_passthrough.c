/* lambda_passthrough.c: members of functions and mappings that have no effect in Sluice. They are
 * stored as JSON with the job, because tools compare what they read back with what they sent. */
#include <string.h>

#include "server/aws/firehose/firehose_write.h"
#include "server/aws/lambda/lambda_impl.h"

enum { PASSTHROUGH_BYTES_MAX = 8 << 10 };

bool lambda_passthrough_store(struct call *c, const enum aws_member_id *members, size_t n,
                              const struct aws_value *before, ProtobufCBinaryData *out)
{
    struct aws_writer w;
    aws_writer_init(&w, AWS_JSON, PASSTHROUGH_BYTES_MAX, NULL);
    aws_write_object(&w);
    for (size_t i = 0; i < n; i++) {
        const struct aws_value *now = aws_member(c->input, members[i]);
        const struct aws_value *v = now != NULL ? now : aws_member(before, members[i]);
        if (v != NULL) {
            aws_write_key(&w, aws_member_names[members[i]]);
            firehose_write(&w, v, FIREHOSE_FOR_STORAGE);
        }
    }
    aws_write_object_end(&w);
    return call_finish_writer(c, &w, AWS_E_InvalidParameterValueException, out);
}

bool lambda_refuse_key(struct call *c, const struct aws_value *v, enum aws_member_id id)
{
    bool has_key = aws_member_text(v, id).n > 0;
    if (has_key) {
        call_fail(c, AWS_E_InvalidParameterValueException,
                  "%s is not supported: omit it. Code and settings are encrypted with the "
                  "cluster's own key.",
                  aws_member_names[id]);
    }
    return has_key;
}

const struct aws_value *lambda_passthrough_load(struct call *c, enum aws_op maker,
                                                ProtobufCBinaryData text)
{
    struct aws_value *v = NULL;
    const char *err;
    uint8_t *copy = text.len > 0 ? arena_alloc(&c->arena, text.len) : NULL;
    if (copy != NULL) { /* decoding overwrites its input, and may be done twice */
        memcpy(copy, text.data, text.len);
        aws_decode_members(AWS_JSON, aws_operation(maker)->input, copy, text.len, &c->arena, &v,
                           &err);
    }
    return v;
}

void lambda_write_member(struct aws_writer *w, const struct aws_value *all, enum aws_member_id id)
{
    const struct aws_value *v = aws_member(all, id);
    if (v != NULL && (v->shape->type != AWS_STRING || v->text.n > 0)) {
        aws_write_key(w, aws_member_names[id]);
        firehose_write(w, v, FIREHOSE_FOR_STORAGE);
    }
}
