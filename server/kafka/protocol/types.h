/* How Kafka's messages are represented in C, and the tables that describe them.
 *
 *   string   `const char *`: UTF-8 of at most 32,767 bytes, NUL-terminated. NULL is null
 *   bytes    `struct kafka_bytes`
 *   array    `T *x; int32_t n_x`. A count of -1 is null
 *   struct   embedded, or a pointer if it is nullable
 *
 * A field that a version lacks is decoded as its default, and is not encoded. Where a version does
 * not allow null, the decoder refuses it and the encoder writes an empty value. */
#ifndef SLUICE_KAFKA_TYPES_H
#define SLUICE_KAFKA_TYPES_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* Borrowed bytes. Decoded ones point into the input. `data` is NULL for null. */
struct kafka_bytes {
    const uint8_t *data;
    size_t len;
};

enum kafka_kind {
    KAFKA_KIND_BOOL,
    KAFKA_KIND_INT8,
    KAFKA_KIND_INT16,
    KAFKA_KIND_INT32,
    KAFKA_KIND_INT64,
    KAFKA_KIND_UUID,
    KAFKA_KIND_STRING,
    KAFKA_KIND_RAW_STRING, /* a string on the wire, and a struct kafka_bytes in C */
    KAFKA_KIND_BYTES,
    KAFKA_KIND_STRUCT
};

enum { KAFKA_NEVER = 127 }; /* higher than any version */

struct kafka_field {
    uint16_t offset; /* an array's count directly follows its pointer */
    uint8_t kind;    /* enum kafka_kind */
    bool is_array;
    uint8_t min_version, max_version, nullable_from;
    int64_t initial; /* a number's default; otherwise -1 for null and 0 for empty */
    const struct kafka_type *type;
};

struct kafka_type {
    const struct kafka_field *fields;
    uint16_t n_fields, size;
    uint8_t flexible_from; /* the first version with compact lengths and tagged fields */
    uint8_t n_tagged;      /* the last fields, with tags from 0; they are arrays or numbers */
};

#define KAFKA_DEFINE(tag, flexible_from, ...) \
    KAFKA_DEFINE_TAGGED(tag, flexible_from, 0, __VA_ARGS__)
#define KAFKA_DEFINE_TAGGED(tag, flexible_from, n_tagged, ...) \
    static const struct kafka_field tag##_fields[] = {__VA_ARGS__}; \
    const struct kafka_type tag##_type = {tag##_fields, \
                                          sizeof tag##_fields / sizeof tag##_fields[0], \
                                          sizeof(struct tag), flexible_from, n_tagged};

#endif
