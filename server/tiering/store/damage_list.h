/* damage_list.h: missing and damaged objects, on their way from a shard to STORE_DESCRIBE. */
#ifndef SLUICE_DAMAGE_LIST_H
#define SLUICE_DAMAGE_LIST_H

#include "server/tiering/store/object_store.h"

struct damage_item {
    uint8_t stream_id[16];
    uint32_t shard;
    char object[OBJECT_NAME_MAX];
    const char *problem; /* static */
    uint64_t from, to;   /* offsets of the affected records */
    bool repaired, at_restore;
};

/* NULL is an empty list. Free it with free(). */
struct damage_list {
    size_t n;
    struct damage_item v[];
};

void damage_list_add(struct damage_list **list, const struct damage_item *item);

#endif
