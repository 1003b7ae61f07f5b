/* unfinished_copy.c: see unfinished_copy.h. */
#include "server/tiering/store/unfinished_copy.h"

#include "server/state/map/map_compaction.h"
#include "server/tiering/store/store_config.h"

/* The status does not show it, because a copy can finish between a capture and its point. */
bool unfinished_copy_is(const struct map_stream *s, const struct backup_table *table)
{
    for (const struct map_shard *m = s->shards; m < s->shards + s->n_shards; m++) {
        if (m->origin.is_copy && m->origin.end > 0) {
            const struct backup_entry *e = backup_table_find(table, s->id, m->shard);
            if (e == NULL || e->section.len == 0) {
                return true;
            }
        }
    }
    return false;
}

static bool is_excluded(const struct cluster_map *map, const struct map_stream *s)
{
    struct store_config config = {0};
    store_config_update(&config, map);
    bool excluded =
        config.m != NULL && store_config_excludes(config.m, map_stream_store_id(map, s));
    store_config_deinit(&config);
    return excluded;
}

const struct map_stream *unfinished_copy_next(const struct cluster_map *map,
                                              const struct backup_table *table, unsigned *position)
{
    while (*position < map->n_streams) {
        const struct map_stream *s = cluster_map_at(map, (*position)++);
        bool is_dropped =
            s->status == STREAM_DELETING && backup_table_find_stream(table, s->id) == NULL;
        if (unfinished_copy_is(s, table) && !is_dropped && !is_excluded(map, s)) {
            return s;
        }
    }
    return NULL;
}
