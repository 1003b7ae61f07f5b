/* The state of a stream's migration in the map. */
#ifndef SLUICE_MAP_MIGRATION_H
#define SLUICE_MAP_MIGRATION_H

#include "proto/migration.h"
#include "server/state/map_resource.h"

/* Returns true during and after a migration, so if the log can have gaps. `s` may be NULL. */
static inline bool map_stream_has_migration(const struct map_stream *s)
{
    return s != NULL && map_stream_config(s, MIGRATION_MARKER) != NULL;
}

static inline bool map_stream_is_migrating(const struct map_stream *s)
{
    return map_stream_has_migration(s) && map_stream_config(s, MIGRATION_MARKER)[0] != '\0';
}

/* Empties the marker of a stream that is being restored, if it has one. */
void map_stream_end_migration(struct map_stream *s);

#endif
