/* Encodes messages by their tables. */
#include <endian.h>

#include "server/kafka/protocol/fields.h"
#include "proto/util/varint.h"

struct kafka_encoder {
    struct out_buffer *out, *splices;
    int version;
    bool flexible, too_long;
    size_t spliced; /* bytes that the splices add to the output */
};

static void encode_struct(struct kafka_encoder *e, const struct kafka_type *type,
                          const uint8_t *message);

static void write_integer(struct out_buffer *out, int64_t value, size_t size)
{
    uint64_t big_endian = htobe64((uint64_t)value);
    out_bytes(out, (const uint8_t *)&big_endian + sizeof big_endian - size, size);
}

static void write_length(struct kafka_encoder *e, int64_t n, size_t size)
{
    e->too_long |= n > (size == sizeof(int16_t) ? INT16_MAX : INT32_MAX);
    if (e->flexible) {
        out_varint(e->out, (uint64_t)(n + 1));
    } else {
        write_integer(e->out, n, size);
    }
}

static void write_bytes(struct kafka_encoder *e, const struct kafka_field *f, struct kafka_bytes b)
{
    if (b.data == NULL) {
        bool nullable = !f->is_array && e->version >= f->nullable_from;
        write_length(e, nullable ? -1 : 0, kafka_field_length_size(f));
        return;
    }
    write_length(e, (int64_t)b.len, kafka_field_length_size(f));
    if (e->splices != NULL && f->kind == KAFKA_KIND_BYTES && b.len >= KAFKA_SPLICE_MIN) {
        const struct kafka_splice splice = {e->out->len, b};
        out_bytes(e->splices, &splice, sizeof splice);
        e->spliced += b.len;
    } else {
        out_bytes(e->out, b.data, b.len);
    }
}

static void encode_value(struct kafka_encoder *e, const struct kafka_field *f, const void *value)
{
    switch (f->kind) {
    case KAFKA_KIND_UUID:
        out_bytes(e->out, value, KAFKA_UUID_SIZE);
        break;
    case KAFKA_KIND_STRING: {
        const char *s = *(const char *const *)value;
        write_bytes(e, f, (struct kafka_bytes){(const uint8_t *)s, s != NULL ? strlen(s) : 0});
        break;
    }
    case KAFKA_KIND_RAW_STRING:
    case KAFKA_KIND_BYTES:
        write_bytes(e, f, *(const struct kafka_bytes *)value);
        break;
    case KAFKA_KIND_STRUCT:
        encode_struct(e, f->type, value);
        break;
    default: {
        int64_t number = 0;
        memcpy(&number, value, kafka_field_size(f));
        write_integer(e->out, number, kafka_field_size(f));
    }
    }
}

static void encode_field(struct kafka_encoder *e, const struct kafka_field *f, const uint8_t *value)
{
    if (!f->is_array && !kafka_field_is_optional_struct(f)) {
        encode_value(e, f, value);
        return;
    }
    const uint8_t *elements;
    memcpy(&elements, value, sizeof elements);
    int32_t n;
    if (f->is_array) {
        n = (int32_t)get_u32(value + sizeof elements);
        write_length(e, n < 0 && e->version < f->nullable_from ? 0 : n, sizeof(int32_t));
    } else {
        n = elements != NULL ? 1 : -1;
        write_integer(e->out, n, 1);
    }
    for (int32_t i = 0; i < n && !e->too_long; i++) {
        encode_value(e, f, elements + (size_t)i * kafka_field_size(f));
    }
}

static bool has_default(const struct kafka_field *f, const uint8_t *value)
{
    return f->is_array ? (int32_t)get_u32(value + sizeof(void *)) <= 0
                       : memcmp(value, &f->initial, kafka_field_size(f)) == 0;
}

/* Appends the tagged fields that differ from their defaults, and counts them in the last byte. */
static void encode_tagged_fields(struct kafka_encoder *e, const struct kafka_type *type,
                                 const uint8_t *message)
{
    size_t count_pos = e->out->len - 1;
    for (unsigned tag = 0; tag < type->n_tagged; tag++) {
        const struct kafka_field *f = kafka_tagged_fields(type) + tag;
        if (!kafka_field_in_version(f, e->version) || has_default(f, message + f->offset)) {
            continue;
        }
        const struct kafka_type alone = {.fields = f, .n_fields = 1};
        struct out_buffer value = {0};
        e->too_long |= !kafka_encode(&alone, e->version, message, &value);
        size_t len = value.len - 1; /* without that struct's own count of tagged fields */
        out_varint(e->out, tag);
        out_varint(e->out, len);
        out_bytes(e->out, value.data, len);
        out_free(&value);
        e->out->data[count_pos]++;
    }
}

static void encode_struct(struct kafka_encoder *e, const struct kafka_type *type,
                          const uint8_t *message)
{
    const struct kafka_field *end = kafka_tagged_fields(type);
    for (const struct kafka_field *f = type->fields; f < end; f++) {
        if (kafka_field_in_version(f, e->version)) {
            encode_field(e, f, message + f->offset);
        }
    }
    if (e->flexible) {
        out_u8(e->out, 0);
        encode_tagged_fields(e, type, message);
    }
    e->too_long |= e->out->len > KAFKA_ENCODED_MAX;
}

bool kafka_encode(const struct kafka_type *type, int version, const void *message,
                  struct out_buffer *out)
{
    struct kafka_encoder e = {
        .out = out, .version = version, .flexible = version >= type->flexible_from};
    encode_struct(&e, type, message);
    return !e.too_long;
}

bool kafka_encode_response(const struct kafka_request_header *request, const void *response,
                           struct out_buffer *out, struct out_buffer *splices)
{
    const struct kafka_type *type = request->api->response;
    struct kafka_encoder e = {.out = out,
                              .splices = splices,
                              .version = request->version,
                              .flexible = request->version >= type->flexible_from};
    size_t start = out->len;
    out_u32(out, 0);
    write_integer(out, request->correlation_id, sizeof(int32_t));
    /* A client reads the header of ApiVersions before it has agreed on a version. */
    if (e.flexible && request->api->key != KAFKA_API_API_VERSIONS) {
        out_u8(out, 0);
    }
    encode_struct(&e, type, response);
    size_t len = out->len - start - KAFKA_LENGTH_SIZE + e.spliced;
    put_u32(out->data + start, htobe32((uint32_t)len));
    return !e.too_long && len <= INT32_MAX;
}
