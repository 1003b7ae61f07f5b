/* usage_counts.c: see usage_counts.h. */
#include "server/lane/usage_counts.h"

#include "proto/base.h"

static uint64_t hash_of(const struct usage_key *key)
{
    return get_u64(key->stream) ^ key->consumer * 0x9e3779b97f4a7c15u;
}

struct usage_entry *usage_counts_hold(struct usage_counts *u, const uint8_t stream[16],
                                      uint64_t consumer)
{
    struct usage_key key = {.consumer = consumer};
    memcpy(key.stream, stream, sizeof key.stream);
    struct usage_entry *e = ID_TABLE_FIND(&u->entries, hash_of(&key), struct usage_entry, x,
                                          usage_key_compare(&x->count.key, &key) == 0);
    if (e == NULL) {
        e = xcalloc(1, sizeof *e);
        e->count.key = key;
        id_table_add(&u->entries, hash_of(&key), e);
    }
    e->users++;
    return e;
}

void usage_counts_release(struct usage_entry **e)
{
    if (*e != NULL) {
        (*e)->users--;
        *e = NULL;
    }
}

static bool in_map(const struct cluster_map *map, const struct usage_key *key)
{
    const struct map_stream *s = map != NULL ? cluster_map_stream_by_id(map, key->stream) : NULL;
    return map == NULL || (s != NULL && (key->consumer == 0 ||
                                         cluster_map_consumer_by_id(s, key->consumer) != NULL));
}

struct usage_count *usage_counts_snapshot(struct usage_counts *u, const struct cluster_map *map,
                                          size_t *n)
{
    struct usage_count *all = xcalloc(u->entries.n + 1, sizeof *all);
    struct id_table left = {0};
    *n = 0;
    for (size_t i = 0; i < u->entries.cap; i++) {
        struct usage_entry *e = u->entries.slots[i].value;
        if (e == NULL) {
            continue;
        }
        all[(*n)++] = e->count;
        e->reports_since_removal =
            e->users > 0 || in_map(map, &e->count.key) ? 0 : e->reports_since_removal + 1;
        if (e->reports_since_removal < USAGE_RETAINED_REPORTS) {
            id_table_add(&left, u->entries.slots[i].id, e);
        } else {
            free(e);
        }
    }
    id_table_deinit(&u->entries);
    u->entries = left;
    return all;
}

void usage_counts_deinit(struct usage_counts *u)
{
    for (size_t i = 0; i < u->entries.cap; i++) {
        free(u->entries.slots[i].value);
    }
    id_table_deinit(&u->entries);
}
