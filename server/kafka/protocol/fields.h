/* Access to a message's fields by their descriptions, shared by the decoder and the encoder. */
#ifndef SLUICE_KAFKA_FIELDS_H
#define SLUICE_KAFKA_FIELDS_H

#include "server/kafka/protocol/codec.h"

enum { KAFKA_UUID_SIZE = 16 };

/* Returns the size in memory of the field, or of one element if it is an array. */
size_t kafka_field_size(const struct kafka_field *f);

/* Returns the first tagged field, which is also the end of the other fields. */
static inline const struct kafka_field *kafka_tagged_fields(const struct kafka_type *type)
{
    return type->fields + (type->n_fields - type->n_tagged);
}

static inline bool kafka_field_in_version(const struct kafka_field *f, int version)
{
    return version >= f->min_version && version <= f->max_version;
}

static inline bool kafka_field_is_optional_struct(const struct kafka_field *f)
{
    return f->kind == KAFKA_KIND_STRUCT && !f->is_array && f->nullable_from != KAFKA_NEVER;
}

/* Returns the size of a value's length in versions that are not flexible. */
static inline size_t kafka_field_length_size(const struct kafka_field *f)
{
    return f->kind == KAFKA_KIND_BYTES ? sizeof(int32_t) : sizeof(int16_t);
}

#endif
