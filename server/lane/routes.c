/* routes.c: see routes.h. */
#include "server/lane/routes.h"

#include <stdlib.h>
#include <string.h>

#include "proto/base.h"

static uint64_t hash_name(const uint8_t id[16], uint32_t shard)
{
    return get_u64(id) ^ get_u64(id + 8) ^ shard;
}

static void unname(struct routes *r, struct route *e)
{
    if (!e->named) {
        return;
    }
    id_table_remove(&r->by_name, hash_name(e->stream_id, e->shard), e);
    e->named = false;
}

void routes_deinit(struct routes *r)
{
    for (size_t i = 0; i < r->by_group.cap; i++) {
        free(r->by_group.slots[i].value);
    }
    id_table_deinit(&r->by_group);
    id_table_deinit(&r->by_name);
}

void routes_set(struct routes *r, uint64_t group, unsigned lane, const uint8_t stream_id[16], uint32_t shard)
{
    struct route *e = id_table_get(&r->by_group, group);
    if (e == NULL) {
        e = xcalloc(1, sizeof *e);
        e->group = group;
        id_table_add(&r->by_group, group, e);
    }
    e->lane = lane;
    if (stream_id != NULL) {
        unname(r, e);
        memcpy(e->stream_id, stream_id, 16);
        e->shard = shard;
        e->named = true;
        id_table_add(&r->by_name, hash_name(stream_id, shard), e);
    }
}

void routes_remove(struct routes *r, uint64_t group)
{
    struct route *e = id_table_take(&r->by_group, group);
    if (e == NULL) {
        return;
    }
    unname(r, e);
    free(e);
}

const struct route *routes_group(const struct routes *r, uint64_t group)
{
    return id_table_get(&r->by_group, group);
}

const struct route *routes_name(const struct routes *r, const uint8_t stream_id[16], uint32_t shard)
{
    return ID_TABLE_FIND(&r->by_name, hash_name(stream_id, shard), struct route, e,
                         e->shard == shard && memcmp(e->stream_id, stream_id, 16) == 0);
}
