/* usage_counts.c: see usage_counts.h. */
#include "server/lane/usage_counts.h"

#include "proto/base.h"

static uint64_t hash_of(const struct usage_key *key)
{
    uint64_t hash = get_u64(key->stream) ^ key->consumer * 0x9e3779b97f4a7c15u;
    return hash != 0 ? hash : 1;
}

struct usage_entry *usage_counts_hold(struct usage_counts *u, const uint8_t stream[16],
                                      uint64_t consumer)
{
    struct usage_key key = {.consumer = consumer};
    memcpy(key.stream, stream, sizeof key.stream);
    struct usage_entry *first = id_table_get(&u->entries, hash_of(&key));
    struct usage_entry *e = first;
    while (e != NULL && usage_key_compare(&e->count.key, &key) != 0) {
        e = e->next;
    }
    if (e == NULL) {
        e = xcalloc(1, sizeof *e);
        e->count.key = key;
        e->next = first;
        id_table_put(&u->entries, hash_of(&key), e);
        u->n++;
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

/* Frees the expired entries of a hash chain and returns the remaining chain. */
static struct usage_entry *free_expired(struct usage_counts *u, struct usage_entry *list)
{
    struct usage_entry **at = &list;
    while (*at != NULL) {
        struct usage_entry *e = *at;
        if (e->reports_since_removal < USAGE_RETAINED_REPORTS) {
            at = &e->next;
            continue;
        }
        *at = e->next;
        free(e);
        u->n--;
    }
    return list;
}

struct usage_count *usage_counts_snapshot(struct usage_counts *u, const struct cluster_map *map,
                                          size_t *n)
{
    struct usage_count *all = xcalloc(u->n + 1, sizeof *all);
    struct id_table left = {0};
    *n = 0;
    for (size_t i = 0; i < u->entries.cap; i++) {
        struct usage_entry *list = u->entries.slots[i].id != 0 ? u->entries.slots[i].value : NULL;
        for (struct usage_entry *e = list; e != NULL; e = e->next) {
            all[(*n)++] = e->count;
            e->reports_since_removal =
                e->users > 0 || in_map(map, &e->count.key) ? 0 : e->reports_since_removal + 1;
        }
        list = free_expired(u, list);
        if (list != NULL) {
            id_table_put(&left, u->entries.slots[i].id, list);
        }
    }
    id_table_deinit(&u->entries);
    u->entries = left;
    return all;
}

void usage_counts_deinit(struct usage_counts *u)
{
    for (size_t i = 0; i < u->entries.cap; i++) {
        struct usage_entry *e = u->entries.slots[i].id != 0 ? u->entries.slots[i].value : NULL;
        while (e != NULL) {
            struct usage_entry *next = e->next;
            free(e);
            e = next;
        }
    }
    id_table_deinit(&u->entries);
}
