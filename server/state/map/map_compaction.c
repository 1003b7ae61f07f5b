/* See map_compaction.h. */
#include "server/state/map/map_compaction.h"

bool map_stream_compacts(const struct cluster_map *m, const struct map_stream *s)
{
    return s->settings.cleanup == CLEANUP_COMPACT ||
           (s->settings.cleanup == CLEANUP_COMPACT_DELETE &&
            m->level >= FEATURE_LEVEL_COMPACTION_V2 && !map_compaction_is_deferred(s));
}

bool map_compaction_is_deferred(const struct map_stream *s)
{
    return s->settings.cleanup == CLEANUP_COMPACT_DELETE &&
           map_stream_config(s, COMPACTION_MARKER) == NULL;
}

const struct map_stream *map_stream_copy(const struct cluster_map *m, const struct map_stream *s)
{
    const struct internal_name name = internal_stream_name_by_id(INTERNAL_COMPACTED_COPY, s->id);
    return cluster_map_stream(m, s->account, name.text);
}

bool map_copy_source_id(const char *name, uint8_t id[16])
{
    const struct internal_kind *kind = internal_stream_validate(name);
    if (kind == NULL || kind->type != INTERNAL_COMPACTED_COPY) {
        return false;
    }
    static const char digits[] = "0123456789abcdef";
    const char *hex = internal_stream_key(name);
    memset(id, 0, 16);
    for (unsigned i = 0; i < 2 * 16; i++) {
        id[i / 2] = (uint8_t)(id[i / 2] << 4 | (strchr(digits, hex[i]) - digits));
    }
    return true;
}

const struct map_stream *map_copy_source(const struct cluster_map *m, const char *account,
                                         const char *name)
{
    uint8_t id[16];
    const struct map_stream *s =
        map_copy_source_id(name, id) ? cluster_map_stream_by_id(m, id) : NULL;
    return s != NULL && !map_stream_hidden(s) && strcmp(s->account, account) == 0 ? s : NULL;
}

const char *map_copy_source_name(const struct cluster_map *m, const struct map_stream *s)
{
    const struct map_stream *source = map_copy_source(m, s->account, s->name);
    return source != NULL ? source->name : "";
}

bool map_is_partitioned_copy(const struct map_stream *s)
{
    return s->by_partition && internal_stream_is(s->name, INTERNAL_COMPACTED_COPY);
}

const struct map_stream *map_partitioned_copy(const struct cluster_map *m,
                                              const struct map_stream *s)
{
    const struct map_stream *copy = map_stream_copy(m, s);
    return copy != NULL && copy->by_partition ? copy : NULL;
}

unsigned map_uncounted_shards(const struct map_stream *s)
{
    return map_is_partitioned_copy(s) ? s->n_shards - 1 : 0;
}

const uint8_t *map_stream_store_id(const struct cluster_map *m, const struct map_stream *s)
{
    const struct map_stream *source = map_copy_source(m, s->account, s->name);
    return source != NULL ? source->id : s->id;
}

static const char *get_config(const void *stream, const char *name)
{
    return map_stream_config(stream, name);
}

struct compaction_settings map_compaction_settings(const struct map_stream *s)
{
    return compaction_settings_read(get_config, s);
}
