/* arena.c: memory of one request. */
#include "proto/util/arena.h"

#include <stdlib.h>
#include <string.h>

#include "proto/base.h"

enum { ARENA_BLOCK = 16 * 1024 };

struct arena_block {
    struct arena_block *next;
    size_t size;
    uint8_t bytes[];
};

void arena_init(struct arena *a, size_t limit) { *a = (struct arena){.limit = limit}; }

void arena_expect(struct arena *a, size_t n)
{
    sluice_assert(a->blocks == NULL);
    n = ALIGN_UP(n, (size_t)8);
    size_t with_header = n + sizeof *a->blocks;
    if (n < ARENA_BLOCK && with_header <= a->limit) {
        a->blocks = xcalloc(1, with_header);
        a->blocks->size = n;
        a->total = with_header;
    }
}

void arena_deinit(struct arena *a)
{
    while (a->blocks != NULL) {
        struct arena_block *b = a->blocks;
        a->blocks = b->next;
        free(b);
    }
    arena_init(a, a->limit);
}

void arena_wipe(struct arena *a)
{
    for (struct arena_block *b = a->blocks; b != NULL; b = b->next) {
        explicit_bzero(b->bytes, b->size);
    }
}

void *arena_alloc(struct arena *a, size_t n)
{
    if (n > a->limit) {
        return NULL;
    }
    n = ALIGN_UP(max_u64(n, 1), (size_t)8);
    if (a->blocks == NULL || a->blocks->size - a->used < n) {
        size_t size = max_u64(n, ARENA_BLOCK);
        size_t with_header = size + sizeof(struct arena_block);
        if (a->limit - a->total < with_header) {
            return NULL;
        }
        struct arena_block *b = malloc(with_header);
        if (b == NULL) {
            return NULL;
        }
        b->next = a->blocks;
        a->blocks = b;
        b->size = size;
        a->used = 0;
        a->total += with_header;
    }
    void *p = a->blocks->bytes + a->used;
    a->used += n;
    memset(p, 0, n);
    return p;
}

void *arena_grow(struct arena *a, void *p, size_t n, size_t wanted)
{
    sluice_assert(wanted >= n && n % 8 == 0);
    if (p != NULL && wanted <= a->limit && (uint8_t *)p + n == a->blocks->bytes + a->used && a->blocks->size - a->used >= ALIGN_UP(wanted, (size_t)8) - n) {
        memset((uint8_t *)p + n, 0, wanted - n);
        a->used += ALIGN_UP(wanted, (size_t)8) - n;
        return p;
    }
    void *q = arena_alloc(a, wanted);
    if (q != NULL && p != NULL) {
        memcpy(q, p, n);
    }
    return q;
}
