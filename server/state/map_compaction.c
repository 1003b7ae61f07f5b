/* See map_compaction.h. */
#include "server/state/map_compaction.h"

enum { ID_DIGITS = 32 };
static const char DIGITS[] = "0123456789abcdef";

bool stream_name_of_copy(const char *name)
{
    return name[0] == DIRECT_MARK && strncmp(name, COPY_PREFIX, COPY_PREFIX_LEN) == 0 &&
           strspn(name + COPY_PREFIX_LEN, DIGITS) == ID_DIGITS && name[COPY_NAME_SIZE - 1] == '\0';
}

const struct map_stream *map_stream_copy(const struct cluster_map *m, const struct map_stream *s)
{
    char name[COPY_NAME_SIZE];
    copy_stream_name(s->id, name);
    return cluster_map_stream(m, s->account, name);
}

const struct map_stream *map_copy_source(const struct cluster_map *m, const char *account,
                                         const char *name)
{
    if (!stream_name_of_copy(name)) {
        return NULL;
    }
    uint8_t id[16] = {0};
    for (unsigned i = 0; i < ID_DIGITS; i++) {
        id[i / 2] =
            (uint8_t)(id[i / 2] << 4 | (strchr(DIGITS, name[COPY_PREFIX_LEN + i]) - DIGITS));
    }
    const struct map_stream *s = cluster_map_stream_by_id(m, id);
    return s != NULL && !map_stream_hidden(s) && strcmp(s->account, account) == 0 ? s : NULL;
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
