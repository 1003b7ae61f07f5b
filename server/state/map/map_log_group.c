/* map_log_group.c: see map_log_group.h. */
#include "server/state/map/map_log_group.h"

#include <stdlib.h>
#include <string.h>

#include "proto/base.h"

_Static_assert((int)LOG_GROUP_FEATURE_LEVEL == (int)FEATURE_LEVEL_AWS_RESOURCES, "one level");

const char *map_log_group_name(const struct map_stream *group)
{
    const char *name = map_stream_config(group, LOG_CONFIG_NAME);
    return name != NULL ? name : "";
}

const struct map_stream *map_log_group(const struct cluster_map *m, const char *account,
                                       const char *name)
{
    const struct log_group_streams names = log_group_streams(name);
    const struct map_stream *s = cluster_map_stream(m, account, names.events.text);
    bool live = s != NULL && s->status != STREAM_DELETING;
    return live && strcmp(map_log_group_name(s), name) == 0 ? s : NULL;
}

const struct map_stream *map_log_group_part(const struct cluster_map *m, const struct map_stream *s,
                                            enum internal_type type)
{
    const struct internal_name name = internal_stream_name(type, internal_stream_key(s->name));
    return cluster_map_stream(m, s->account, name.text);
}

Sluice__LogGroup map_log_group_describe(const struct map_stream *group)
{
    Sluice__LogGroup g = SLUICE__LOG_GROUP__INIT;
    uint64_t retention_ms = map_stream_retention_ms(group);
    g.name = (char *)(uintptr_t)map_log_group_name(group);
    g.created_ms = group->created_ms;
    g.retention_days =
        retention_ms < RETENTION_FOREVER_MS ? (uint32_t)(retention_ms / LOG_DAY_MS) : 0;
    g.max_bytes = group->settings.retention_bytes;
    g.key = group->key_name != NULL ? group->key_name : g.key;
    g.infrequent_access = map_stream_config(group, LOG_CONFIG_INFREQUENT) != NULL;
    g.deletion_protected = map_stream_config(group, LOG_CONFIG_PROTECTED) != NULL;
    return g;
}

static int compare_group_names(const void *a, const void *b)
{
    return strcmp(map_log_group_name(*(const struct map_stream *const *)a),
                  map_log_group_name(*(const struct map_stream *const *)b));
}

const struct map_stream **map_log_groups(const struct cluster_map *m, const char *account,
                                         const char *prefix, const char *after)
{
    const struct map_stream **groups = xcalloc(m->n_streams + 1, sizeof *groups);
    size_t n = 0, prefix_len = strlen(prefix);
    for (unsigned i = 0; i < m->n_streams; i++) {
        const struct map_stream *s = cluster_map_at(m, i);
        const char *name =
            internal_stream_is(s->name, INTERNAL_LOG_EVENTS) ? map_log_group_name(s) : "";
        if (strcmp(name, after) > 0 && strncmp(name, prefix, prefix_len) == 0 &&
            s->status != STREAM_DELETING && strcmp(s->account, account) == 0) {
            groups[n++] = s;
        }
    }
    qsort(groups, n, sizeof *groups, compare_group_names);
    return groups;
}
