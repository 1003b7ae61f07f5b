/* varint.h: variable-length unsigned integers as in protobuf: 7 bits per byte, least significant
 * first. */
#ifndef SLUICE_VARINT_H
#define SLUICE_VARINT_H

#include "proto/util/cursor.h"

enum { VARINT_BYTES_MAX = 10 };

/* Encodes v into `out`, which must hold VARINT_BYTES_MAX bytes. Returns the number of bytes
 * written. */
static inline size_t varint_write(uint8_t *out, uint64_t v)
{
    size_t n = 0;
    for (; v > 0x7f; v >>= 7) {
        out[n++] = (uint8_t)(v | 0x80);
    }
    out[n++] = (uint8_t)v;
    return n;
}

static inline void out_varint(struct out_buffer *o, uint64_t v)
{
    uint8_t bytes[VARINT_BYTES_MAX] = {0};
    out_bytes(o, bytes, varint_write(bytes, v));
}

static inline uint64_t cursor_varint(struct cursor *c)
{
    uint64_t v = 0;
    for (unsigned shift = 0; shift < 64; shift += 7) {
        uint8_t byte = cursor_u8(c);
        v |= (uint64_t)(byte & 0x7f) << shift;
        if (byte <= 0x7f) {
            return v;
        }
    }
    c->bad = true;
    return 0;
}

/* Zigzag encoding: maps signed numbers of small magnitude to small unsigned numbers. */
static inline uint64_t zigzag(uint64_t v)
{
    return v << 1 ^ (0 - (v >> 63));
}
static inline uint64_t unzigzag(uint64_t v)
{
    return v >> 1 ^ (0 - (v & 1));
}

#endif
