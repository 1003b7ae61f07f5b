/* hash_position.h: hash keys as integers, for arithmetic on their ranges. */
#ifndef SLUICE_HASH_POSITION_H
#define SLUICE_HASH_POSITION_H

#include "proto/base.h"
#include "proto/batch.h"

typedef unsigned __int128 hash_position;

static inline hash_position hash_to_position(const struct hash128 *h)
{
    return (hash_position)__builtin_bswap64(get_u64(h->b)) << 64 |
           __builtin_bswap64(get_u64(h->b + 8));
}

static inline struct hash128 hash_at_position(hash_position v)
{
    struct hash128 h = {0};
    put_u64(h.b, __builtin_bswap64((uint64_t)(v >> 64)));
    put_u64(h.b + 8, __builtin_bswap64((uint64_t)v));
    return h;
}

#endif
