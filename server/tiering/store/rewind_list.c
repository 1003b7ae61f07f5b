/* rewind_list.c: see rewind_list.h. */
#include "server/tiering/store/rewind_list.h"

#include <string.h>

#include "server/tiering/store/store_config.h"

enum { LIST_VERSION = 1, ID_SIZE = 16, ENTRY_SIZE = ID_SIZE + 8 };

static const uint8_t CLUSTER_ID[ID_SIZE];

/* Returns NULL if the map has no list that this release can read. */
static const struct access_object *find_list(const struct cluster_map *map)
{
    const struct access_object *o = store_find_object(map, REWIND_LIST_NAME);
    return o != NULL && o->n % ENTRY_SIZE == 1 && o->body[0] == LIST_VERSION ? o : NULL;
}

uint64_t rewind_list_find(const struct cluster_map *map, const uint8_t *stream_id,
                          uint64_t max_round)
{
    const struct access_object *o = find_list(map);
    uint64_t last = 0;
    for (size_t at = 1; o != NULL && at < o->n; at += ENTRY_SIZE) {
        uint64_t round = get_u64(o->body + at + ID_SIZE);
        if (round <= max_round &&
            memcmp(o->body + at, stream_id != NULL ? stream_id : CLUSTER_ID, ID_SIZE) == 0) {
            last = max_u64(last, round);
        }
    }
    return last;
}

void rewind_list_add(struct out_buffer *list, const struct cluster_map *map,
                     const uint8_t *stream_id, uint64_t round)
{
    const struct access_object *o = find_list(map);
    if (list->len == 0 && o != NULL) {
        out_append(list, o->body, o->n);
    } else if (list->len == 0) {
        out_u8(list, LIST_VERSION);
    }
    if (list->len / ENTRY_SIZE >= REWIND_LIST_MAX) {
        list->len -= ENTRY_SIZE;
        memmove(list->data + 1, list->data + 1 + ENTRY_SIZE, list->len - 1);
    }
    out_append(list, stream_id != NULL ? stream_id : CLUSTER_ID, ID_SIZE);
    out_u64(list, round);
}
