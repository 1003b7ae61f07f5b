/* hash_bytes.h: hashes for tables in memory. They are not part of any format, and have no secret:
 * whoever chooses the keys can make them collide. */
#ifndef SLUICE_UTIL_HASH_BYTES_H
#define SLUICE_UTIL_HASH_BYTES_H

#include "proto/base.h"

/* A bijection in which each input bit affects all output bits. */
static inline uint64_t hash_mix(uint64_t v)
{
    v = (v ^ v >> 32) * 0x9e3779b97f4a7c15;
    v = (v ^ v >> 32) * 0x9e3779b97f4a7c15;
    return v ^ v >> 32;
}

/* The inverse of hash_mix(). */
static inline uint64_t hash_unmix(uint64_t v)
{
    v = (v ^ v >> 32) * 0xf1de83e19937733d;
    v = (v ^ v >> 32) * 0xf1de83e19937733d;
    return v ^ v >> 32;
}

static inline uint64_t hash_bytes(const void *data, size_t len)
{
    const uint8_t *bytes = data;
    uint64_t hash = len;
    if (len >= 8) {
        for (size_t i = 0; i + 8 < len; i += 8) {
            hash = hash_mix(hash ^ get_u64(bytes + i));
        }
        hash ^= get_u64(bytes + len - 8);
    } else {
        for (size_t i = 0; i < len; i++) {
            hash = hash << 8 | bytes[i];
        }
    }
    return hash_mix(hash);
}

#endif
