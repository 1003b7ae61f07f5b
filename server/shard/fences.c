/* fences.c: see fences.h. */
#include "server/shard/fences.h"

#include <stdlib.h>
#include <string.h>

#include "proto/base.h"
#include "proto/md5.h"
#include "proto/util/array.h"
#include "proto/util/lower_bound.h"

enum { PRODUCER_SIZE = FENCE_EPOCH_SIZE + 28 };
static const uint32_t COUNT_HAS_ROUTING = 1u << 31;

void fences_deinit(struct fences *t)
{
    for (uint32_t i = 0; i < t->n; i++) {
        free(t->v[i]);
    }
    free(t->v);
    *t = (struct fences){0};
}

void fence_source_encode(const struct fence_source *s, uint8_t out[FENCE_SOURCE_SIZE])
{
    memcpy(out, s->application, 16);
    memcpy(out + 16, s->stream, 16);
    put_u32(out + 32, s->shard);
}

void fence_source_decode(struct fence_source *s, const uint8_t *data)
{
    memcpy(s->application, data, 16);
    memcpy(s->stream, data + 16, 16);
    s->shard = get_u32(data + 32);
}

void fence_epoch_encode(const struct fence_epoch *e, uint8_t out[FENCE_EPOCH_SIZE])
{
    fence_source_encode(&e->source, out);
    put_u32(out + FENCE_SOURCE_SIZE, e->epoch);
    put_u64(out + FENCE_SOURCE_SIZE + 4, e->run);
    put_u64(out + FENCE_SOURCE_SIZE + 12, e->map_version);
}

bool fence_epoch_decode(struct fence_epoch *e, const uint8_t *data)
{
    fence_source_decode(&e->source, data);
    e->epoch = get_u32(data + FENCE_SOURCE_SIZE);
    e->run = get_u64(data + FENCE_SOURCE_SIZE + 4);
    e->map_version = get_u64(data + FENCE_SOURCE_SIZE + 12);
    e->routing = (struct fence_routing){0};
    return e->epoch > 0 && e->run > 0;
}

size_t fence_routing_encode(const struct fence_routing *r, uint8_t *out)
{
    if (r->generation == 0) {
        return 0;
    }
    put_u32(out, r->generation);
    put_u32(out + 4, r->partitions);
    put_u32(out + 8, r->last_shard);
    put_u64(out + 12, r->since);
    return FENCE_ROUTING_SIZE;
}

bool fence_routing_decode(struct fence_routing *r, const uint8_t *data)
{
    *r = (struct fence_routing){.generation = get_u32(data),
                                .partitions = get_u32(data + 4),
                                .last_shard = get_u32(data + 8),
                                .since = get_u64(data + 12)};
    return r->generation > 0;
}

void fence_id(const struct fence_source *source, uint8_t id[FENCE_ID])
{
    uint8_t bytes[FENCE_SOURCE_SIZE];
    fence_source_encode(source, bytes);
    md5(bytes, sizeof bytes, id); /* the inputs are random ids, so nobody can choose a collision */
}

/* Returns the index at which the id is in the sorted table, or would be inserted. */
static uint32_t lower_bound(const struct fences *t, const uint8_t id[FENCE_ID])
{
    return LOWER_BOUND(i, t->n, memcmp(t->v[i]->id, id, FENCE_ID) < 0);
}

struct fence *fences_search(const struct fences *t, const uint8_t id[FENCE_ID])
{
    uint32_t at = lower_bound(t, id);
    return at < t->n && memcmp(t->v[at]->id, id, FENCE_ID) == 0 ? t->v[at] : NULL;
}

bool fence_may_follow(uint64_t run, uint32_t epoch, const struct fence_epoch *next)
{
    return next->epoch == epoch ? next->run == run : next->epoch > epoch && next->run >= run;
}

static struct fence *insert_fence(struct fences *t, const struct fence_epoch *e,
                                  const uint8_t id[FENCE_ID])
{
    ARRAY_GROW(t->v, t->n, t->cap, 8);
    uint32_t at = lower_bound(t, id);
    memmove(&t->v[at + 1], &t->v[at], (t->n - at) * sizeof(struct fence *));
    struct fence *f = xcalloc(1, sizeof *f);
    memcpy(f->id, id, FENCE_ID);
    f->current = *e;
    t->v[at] = f;
    t->n++;
    return f;
}

void fences_begin(struct fences *t, const struct fence_epoch *e)
{
    uint8_t id[FENCE_ID];
    fence_id(&e->source, id);
    struct fence *f = fences_find(t, id);
    if (f == NULL) {
        insert_fence(t, e, id);
        return;
    }
    if (!fence_may_follow(f->current.run, f->current.epoch, e)) {
        return;
    }
    struct fence_routing routing = f->current.routing;
    if (e->run != f->current.run) {
        f->last = 0;
        routing = (struct fence_routing){0};
    }
    if (e->routing.generation > routing.generation && (e->routing.generation > 1 || f->last == 0)) {
        routing = e->routing;
    }
    if (e->epoch != f->current.epoch) {
        f->current = *e;
        f->offset = f->time_ms = f->count = 0;
    }
    f->current.routing = routing;
}

static bool source_matches(const struct fence_source *s, const struct fence_source *pattern)
{
    static const uint8_t any[16];
    return (memcmp(pattern->application, any, 16) == 0 ||
            memcmp(pattern->application, s->application, 16) == 0) &&
           (memcmp(pattern->stream, any, 16) == 0 || memcmp(pattern->stream, s->stream, 16) == 0) &&
           (pattern->shard == FENCE_ANY_SHARD || pattern->shard == s->shard);
}

void fences_forget(struct fences *t, const struct fence_source *pattern)
{
    uint32_t kept = 0;
    for (uint32_t i = 0; i < t->n; i++) {
        if (source_matches(&t->v[i]->current.source, pattern)) {
            free(t->v[i]);
        } else {
            t->v[kept++] = t->v[i];
        }
    }
    t->n = kept;
}

size_t fences_encoded_size(const struct fences *t)
{
    size_t size = (size_t)t->n * PRODUCER_SIZE;
    for (uint32_t i = 0; i < t->n; i++) {
        size += t->v[i]->current.routing.generation != 0 ? FENCE_ROUTING_SIZE : 0;
    }
    return size;
}

void fences_encode(const struct fences *t, uint8_t *out)
{
    for (uint32_t i = 0; i < t->n; i++) {
        const struct fence *f = t->v[i];
        fence_epoch_encode(&f->current, out);
        put_u64(out + FENCE_EPOCH_SIZE, f->last);
        put_u64(out + FENCE_EPOCH_SIZE + 8, f->offset);
        put_u64(out + FENCE_EPOCH_SIZE + 16, f->time_ms);
        size_t routing = fence_routing_encode(&f->current.routing, out + PRODUCER_SIZE);
        put_u32(out + FENCE_EPOCH_SIZE + 24, f->count | (routing > 0 ? COUNT_HAS_ROUTING : 0));
        out += PRODUCER_SIZE + routing;
    }
}

bool fences_decode(struct fences *t, const uint8_t *data, size_t n)
{
    while (n >= PRODUCER_SIZE) {
        struct fence_epoch e;
        uint32_t count = get_u32(data + FENCE_EPOCH_SIZE + 24);
        bool has_routing = (count & COUNT_HAS_ROUTING) != 0;
        size_t size = PRODUCER_SIZE + (has_routing ? FENCE_ROUTING_SIZE : 0);
        if (n < size || !fence_epoch_decode(&e, data) ||
            (has_routing && !fence_routing_decode(&e.routing, data + PRODUCER_SIZE))) {
            return false;
        }
        uint8_t id[FENCE_ID];
        fence_id(&e.source, id);
        if (t->n > 0 && memcmp(t->v[t->n - 1]->id, id, FENCE_ID) >= 0) {
            return false;
        }
        struct fence *f = insert_fence(t, &e, id);
        f->last = get_u64(data + FENCE_EPOCH_SIZE);
        f->offset = get_u64(data + FENCE_EPOCH_SIZE + 8);
        f->time_ms = get_u64(data + FENCE_EPOCH_SIZE + 16);
        f->count = count & ~COUNT_HAS_ROUTING;
        data += size;
        n -= size;
    }
    return n == 0;
}
