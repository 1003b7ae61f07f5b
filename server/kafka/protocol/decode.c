/* Decodes untrusted messages by their tables. The tables, not the input, limit the recursion. */
#include "proto/error.h"
#include "proto/utf8.h"
#include "server/kafka/protocol/fields.h"
#include "proto/util/varint.h"

enum { EMBEDDED_VERSION_MAX = 3 };

struct kafka_decoder {
    struct cursor in;
    struct arena *arena;
    int version;
    bool flexible, too_large;
    size_t memory_left, elements_left;
};

static void decode_struct(struct kafka_decoder *d, const struct kafka_type *type, uint8_t *message);

/* Reads a signed big-endian integer of `size` bytes. */
static int64_t read_integer(struct cursor *in, size_t size)
{
    const uint8_t *bytes = cursor_take(in, size);
    if (bytes == NULL) {
        return 0;
    }
    uint64_t value = bytes[0] > INT8_MAX ? UINT64_MAX : 0;
    for (size_t i = 0; i < size; i++) {
        value = value << 8 | bytes[i];
    }
    return (int64_t)value;
}

/* Returns a length or count that the remaining input can hold, or -1 for null or after an error. */
static int32_t read_length(struct kafka_decoder *d, size_t size, bool nullable)
{
    int64_t n = d->flexible ? (int64_t)(cursor_varint(&d->in) - 1) : read_integer(&d->in, size);
    uint64_t max = min_u64(d->in.left, size == sizeof(int16_t) ? INT16_MAX : INT32_MAX);
    d->in.bad |= n < (nullable ? -1 : 0) || n > (int64_t)max;
    return d->in.bad ? -1 : (int32_t)n;
}

static struct kafka_bytes read_bytes(struct kafka_decoder *d, size_t length_size, bool nullable)
{
    int32_t n = read_length(d, length_size, nullable);
    if (n < 0) {
        return (struct kafka_bytes){0};
    }
    return (struct kafka_bytes){cursor_take(&d->in, (size_t)n), (size_t)n};
}

static void *allocate(struct kafka_decoder *d, size_t bytes, size_t elements)
{
    bytes = ALIGN_UP(bytes, sizeof(void *));
    bool fits = bytes <= d->memory_left && elements <= d->elements_left;
    void *memory = fits ? arena_alloc(d->arena, bytes) : NULL;
    if (memory == NULL) {
        d->in.bad = d->too_large = true;
        return NULL;
    }
    d->memory_left -= bytes;
    d->elements_left -= elements;
    return memory;
}

static const char *read_string(struct kafka_decoder *d, bool nullable)
{
    struct kafka_bytes s = read_bytes(d, sizeof(int16_t), nullable);
    if (s.len == 0) {
        return s.data != NULL ? "" : NULL;
    }
    // NOLINTNEXTLINE(clang-analyzer-core.NonNullParamChecker): read_length() has checked the size
    if (memchr(s.data, 0, s.len) != NULL || !utf8_valid((const char *)s.data, s.len)) {
        d->in.bad = true;
        return NULL;
    }
    char *copy = allocate(d, s.len + 1, 0);
    return copy != NULL ? memcpy(copy, s.data, s.len) : NULL;
}

static void decode_value(struct kafka_decoder *d, const struct kafka_field *f, void *value)
{
    bool nullable = !f->is_array && d->version >= f->nullable_from;
    switch (f->kind) {
    case KAFKA_KIND_BOOL:
        *(bool *)value = cursor_u8(&d->in) != 0;
        break;
    case KAFKA_KIND_UUID:
        cursor_bytes(&d->in, value, KAFKA_UUID_SIZE);
        break;
    case KAFKA_KIND_STRING:
        *(const char **)value = read_string(d, nullable);
        break;
    case KAFKA_KIND_RAW_STRING:
    case KAFKA_KIND_BYTES:
        *(struct kafka_bytes *)value = read_bytes(d, kafka_field_length_size(f), nullable);
        break;
    case KAFKA_KIND_STRUCT:
        decode_struct(d, f->type, value);
        break;
    default: {
        int64_t number = read_integer(&d->in, kafka_field_size(f));
        memcpy(value, &number, kafka_field_size(f));
    }
    }
}

/* Decodes n values into new memory, and stores its address at `pointer`. */
static void decode_elements(struct kafka_decoder *d, const struct kafka_field *f, size_t n,
                            void *pointer)
{
    size_t size = kafka_field_size(f);
    uint8_t *elements = allocate(d, n * size, n);
    for (size_t i = 0; elements != NULL && i < n && !d->in.bad; i++) {
        decode_value(d, f, elements + i * size);
    }
    memcpy(pointer, &elements, sizeof elements);
}

static void decode_field(struct kafka_decoder *d, const struct kafka_field *f, uint8_t *value)
{
    if (f->is_array) {
        int32_t n = read_length(d, sizeof(int32_t), d->version >= f->nullable_from);
        put_u32(value + sizeof(void *), (uint32_t)n);
        if (n > 0) {
            decode_elements(d, f, (size_t)n, value);
        }
    } else if (!kafka_field_is_optional_struct(f)) {
        decode_value(d, f, value);
    } else if (read_integer(&d->in, 1) >= 0) {
        decode_elements(d, f, 1, value);
    }
}

/* Decodes the tagged fields that the type has, and skips the others. */
static void decode_tagged_fields(struct kafka_decoder *d, const struct kafka_type *type,
                                 uint8_t *message)
{
    for (uint64_t n = cursor_varint(&d->in); n > 0 && !d->in.bad; n--) {
        uint64_t tag = cursor_varint(&d->in);
        uint64_t len = cursor_varint(&d->in);
        const struct kafka_field *f = tag < type->n_tagged ? kafka_tagged_fields(type) + tag : NULL;
        size_t left = d->in.left;
        if (f != NULL && kafka_field_in_version(f, d->version)) {
            decode_field(d, f, message + f->offset);
            d->in.bad |= left - d->in.left != len;
        } else {
            cursor_take(&d->in, len);
        }
    }
}

static void decode_struct(struct kafka_decoder *d, const struct kafka_type *type, uint8_t *message)
{
    kafka_init(type, message);
    const struct kafka_field *end = kafka_tagged_fields(type);
    for (const struct kafka_field *f = type->fields; f < end && !d->in.bad; f++) {
        if (kafka_field_in_version(f, d->version)) {
            decode_field(d, f, message + f->offset);
        }
    }
    if (d->flexible) {
        decode_tagged_fields(d, type, message);
    }
}

int kafka_decode(const struct kafka_type *type, int version, const void *data, size_t len,
                 struct arena *arena, void *message)
{
    struct kafka_decoder d = {.in = {.p = data, .left = len},
                              .arena = arena,
                              .version = version,
                              .flexible = version >= type->flexible_from,
                              .memory_left = KAFKA_DECODED_BASE + KAFKA_DECODED_FACTOR * len,
                              .elements_left = KAFKA_ELEMENTS_MAX};
    decode_struct(&d, type, message);
    if (d.in.bad) {
        kafka_init(type, message);
        return d.too_large ? SLUICE_E_TOO_LARGE : SLUICE_E_PROTOCOL;
    }
    return 0;
}

int kafka_decode_embedded(const struct kafka_type *type, struct kafka_bytes bytes,
                          struct arena *arena, void *message)
{
    struct cursor in = {.p = bytes.data, .left = bytes.len};
    int64_t version = read_integer(&in, sizeof(int16_t));
    if (in.bad || version < 0) {
        kafka_init(type, message);
        return SLUICE_E_PROTOCOL;
    }
    /* Newer versions only append fields. */
    int known = (int)min_u64((uint64_t)version, EMBEDDED_VERSION_MAX);
    return kafka_decode(type, known, in.p, in.left, arena, message);
}

int kafka_decode_header(const void *data, size_t len, struct kafka_request_header *header)
{
    struct kafka_decoder d = {.in = {.p = data, .left = len}};
    *header = (struct kafka_request_header){0};
    header->api_key = (int16_t)read_integer(&d.in, sizeof(int16_t));
    header->version = (int16_t)read_integer(&d.in, sizeof(int16_t));
    header->correlation_id = (int32_t)read_integer(&d.in, sizeof(int32_t));
    if (d.in.bad) {
        return SLUICE_E_PROTOCOL;
    }
    const struct kafka_api *api = kafka_api_find(header->api_key);
    header->api = api;
    if (api == NULL || header->version < api->min_version || header->version > api->max_version) {
        return SLUICE_E_VERSION;
    }
    header->client_id = read_bytes(&d, sizeof(int16_t), true); /* never compact */
    if (header->version >= api->request->flexible_from) {
        const struct kafka_type no_fields = {.n_tagged = 0};
        decode_tagged_fields(&d, &no_fields, NULL);
    }
    header->body = (struct kafka_bytes){d.in.p, d.in.left};
    return d.in.bad ? SLUICE_E_PROTOCOL : 0;
}
