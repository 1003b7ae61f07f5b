/* See map_migration.h. */
#include "server/state/map/map_migration.h"

void map_stream_end_migration(struct map_stream *s)
{
    struct map_tag marker = {(char *)MIGRATION_MARKER, (char *)""};
    const struct resource_change change = {.tags = &marker, .n_tags = 1};
    struct map_resource configs;
    if (map_stream_is_migrating(s) && map_resource_change(&s->configs, &change, &configs) == 0) {
        map_resource_unref(&s->configs);
        s->configs = configs;
    }
}
