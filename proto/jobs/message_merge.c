/* message_merge.c: see message_merge.h. The messages of jobs have no oneof or optional fields. */
#include "proto/jobs/message_merge.h"

#include <string.h>

size_t message_value_size(ProtobufCType type)
{
    switch (type) {
    case PROTOBUF_C_TYPE_STRING:
    case PROTOBUF_C_TYPE_MESSAGE:
        return sizeof(void *);
    case PROTOBUF_C_TYPE_BYTES:
        return sizeof(ProtobufCBinaryData);
    case PROTOBUF_C_TYPE_INT64:
    case PROTOBUF_C_TYPE_SINT64:
    case PROTOBUF_C_TYPE_SFIXED64:
    case PROTOBUF_C_TYPE_UINT64:
    case PROTOBUF_C_TYPE_FIXED64:
    case PROTOBUF_C_TYPE_DOUBLE:
        return 8;
    default:
        return 4;
    }
}

static struct job_field field_of(const ProtobufCMessage *m, const ProtobufCFieldDescriptor *d)
{
    return (struct job_field){.descriptor = d, .parent = (void *)(uintptr_t)m};
}

/* Returns the bytes at an offset in the field's message, or zeros if that message is absent. */
static const void *member_at(struct job_field f, size_t offset)
{
    static const ProtobufCBinaryData zeros;
    return f.parent != NULL ? (const void *)((const char *)f.parent + offset) : &zeros;
}

static bool messages_equal(const ProtobufCMessage *a, const ProtobufCMessage *b)
{
    for (unsigned i = 0; a != NULL && b != NULL && i < a->descriptor->n_fields; i++) {
        const ProtobufCFieldDescriptor *d = &a->descriptor->fields[i];
        if (!job_field_equals(field_of(a, d), field_of(b, d))) {
            return false;
        }
    }
    return (a == NULL) == (b == NULL);
}

static bool values_equal(ProtobufCType type, const void *a, const void *b)
{
    if (type == PROTOBUF_C_TYPE_MESSAGE) {
        return messages_equal(*(ProtobufCMessage *const *)a, *(ProtobufCMessage *const *)b);
    }
    if (type == PROTOBUF_C_TYPE_STRING) {
        const char *x = *(char *const *)a, *y = *(char *const *)b;
        return strcmp(x != NULL ? x : "", y != NULL ? y : "") == 0;
    }
    if (type == PROTOBUF_C_TYPE_BYTES) {
        const ProtobufCBinaryData *x = a, *y = b;
        return x->len == y->len && (x->len == 0 || memcmp(x->data, y->data, x->len) == 0);
    }
    return memcmp(a, b, message_value_size(type)) == 0;
}

bool job_field_equals(struct job_field a, struct job_field b)
{
    const ProtobufCFieldDescriptor *d = a.descriptor;
    const void *x = member_at(a, d->offset), *y = member_at(b, d->offset);
    if (d->label != PROTOBUF_C_LABEL_REPEATED) {
        return values_equal(d->type, x, y);
    }
    size_t n = *(const size_t *)member_at(a, d->quantifier_offset),
           size = message_value_size(d->type);
    bool equal = n == *(const size_t *)member_at(b, d->quantifier_offset);
    for (size_t i = 0; equal && i < n; i++) {
        equal = values_equal(d->type, *(char *const *)x + i * size, *(char *const *)y + i * size);
    }
    return equal;
}

static void field_copy(const ProtobufCFieldDescriptor *d, const ProtobufCMessage *from,
                       ProtobufCMessage *to)
{
    bool list = d->label == PROTOBUF_C_LABEL_REPEATED;
    memcpy((char *)to + d->offset, (const char *)from + d->offset,
           list ? sizeof(void *) : message_value_size(d->type));
    if (list) {
        memcpy((char *)to + d->quantifier_offset, (const char *)from + d->quantifier_offset,
               sizeof(size_t));
    }
}

void job_message_merge(const ProtobufCMessage *stored, const ProtobufCMessage *base,
                       ProtobufCMessage *changed)
{
    for (unsigned i = 0; i < changed->descriptor->n_fields; i++) {
        const ProtobufCFieldDescriptor *d = &changed->descriptor->fields[i];
        if (job_field_equals(field_of(base, d), field_of(changed, d))) {
            field_copy(d, stored, changed);
        } else if (d->type == PROTOBUF_C_TYPE_MESSAGE && d->label != PROTOBUF_C_LABEL_REPEATED) {
            const ProtobufCMessage *s = job_field_get_message(field_of(stored, d));
            const ProtobufCMessage *b = job_field_get_message(field_of(base, d));
            ProtobufCMessage *c = *(ProtobufCMessage **)(void *)((char *)changed + d->offset);
            if (s != NULL && b != NULL && c != NULL) {
                job_message_merge(s, b, c);
            }
        }
    }
}
