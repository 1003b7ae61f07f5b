/* The table of request types, and the defaults of messages. */
#include "server/kafka/protocol/fields.h"

const struct kafka_api kafka_apis[KAFKA_API_COUNT] = {
#define X(NAME, name, title, key, min, max) \
    {title, key, min, max, &kafka_##name##_request_type, &kafka_##name##_response_type},
    KAFKA_APIS(X)
#undef X
};

const struct kafka_api *kafka_api_find(int key)
{
    for (size_t i = 0; i < KAFKA_API_COUNT; i++) {
        if (kafka_apis[i].key == key) {
            return &kafka_apis[i];
        }
    }
    return NULL;
}

size_t kafka_field_size(const struct kafka_field *f)
{
    static const uint8_t sizes[] = {
        [KAFKA_KIND_BOOL] = sizeof(bool),
        [KAFKA_KIND_INT8] = sizeof(int8_t),
        [KAFKA_KIND_INT16] = sizeof(int16_t),
        [KAFKA_KIND_INT32] = sizeof(int32_t),
        [KAFKA_KIND_INT64] = sizeof(int64_t),
        [KAFKA_KIND_UUID] = KAFKA_UUID_SIZE,
        [KAFKA_KIND_STRING] = sizeof(char *),
        [KAFKA_KIND_RAW_STRING] = sizeof(struct kafka_bytes),
        [KAFKA_KIND_BYTES] = sizeof(struct kafka_bytes),
    };
    return f->kind == KAFKA_KIND_STRUCT ? f->type->size : sizes[f->kind];
}

/* The field's memory is already zero. */
static void init_field(const struct kafka_field *f, uint8_t *value)
{
    if (f->is_array) {
        put_u32(value + sizeof(void *), (uint32_t)f->initial);
    } else if (f->kind <= KAFKA_KIND_INT64) {
        memcpy(value, &f->initial, kafka_field_size(f));
    } else if (f->kind == KAFKA_KIND_STRUCT) {
        if (!kafka_field_is_optional_struct(f)) {
            kafka_init(f->type, value);
        }
    } else if (f->kind != KAFKA_KIND_UUID && f->initial == 0) {
        const char *empty = ""; /* a struct kafka_bytes also starts with its pointer */
        memcpy(value, &empty, sizeof empty);
    }
}

void kafka_init(const struct kafka_type *type, void *message)
{
    memset(message, 0, type->size);
    for (size_t i = 0; i < type->n_fields; i++) {
        init_field(&type->fields[i], (uint8_t *)message + type->fields[i].offset);
    }
}

void *kafka_array_new(struct arena *arena, const struct kafka_type *type, size_t size, size_t n)
{
    sluice_assert(n <= INT32_MAX && size <= INT32_MAX);
    uint8_t *array = arena_alloc(arena, size * n);
    if (array == NULL) {
        array = memset(memory_exhausted(NULL, size * n), 0, size * n);
    }
    if (type != NULL && n > 0) {
        kafka_init(type, array);
        for (size_t i = 1; i < n; i++) {
            memcpy(array + i * size, array, size);
        }
    }
    return array;
}
