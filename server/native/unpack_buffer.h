/* Stack memory for the message of a frequent request. protobuf-c visits every field to free a
 * message, and a message that fits here needs no freeing. */
#ifndef SLUICE_NATIVE_UNPACK_BUFFER_H
#define SLUICE_NATIVE_UNPACK_BUFFER_H

#include <protobuf-c/protobuf-c.h>
#include <stdalign.h>
#include <stddef.h>
#include <stdlib.h>

#include "proto/base.h"

struct unpack_buffer {
    ProtobufCAllocator allocator;
    size_t used;
    bool overflowed; /* some of the message is on the heap */
    alignas(max_align_t) uint8_t bytes[256];
};

static inline void *unpack_buffer_alloc(void *arg, size_t size)
{
    struct unpack_buffer *b = arg;
    if (size >= sizeof b->bytes - b->used) {
        b->overflowed = true;
        return xmalloc(size);
    }
    void *p = b->bytes + b->used;
    b->used += (size + alignof(max_align_t) - 1) & ~(alignof(max_align_t) - 1);
    return p;
}

static inline void unpack_buffer_free(void *arg, void *p)
{
    const struct unpack_buffer *b = arg;
    if ((uintptr_t)p - (uintptr_t)b->bytes >= sizeof b->bytes) {
        free(p);
    }
}

/* Returns the allocator for unpacking one message. */
static inline ProtobufCAllocator *unpack_buffer_begin(struct unpack_buffer *b)
{
    b->allocator = (ProtobufCAllocator){unpack_buffer_alloc, unpack_buffer_free, b};
    b->used = 0;
    b->overflowed = false;
    return &b->allocator;
}

/* Releases the message, which may be NULL. */
static inline void unpack_buffer_end(struct unpack_buffer *b, void *message)
{
    if (b->overflowed) {
        protobuf_c_message_free_unpacked(message, &b->allocator);
    }
}

#endif
