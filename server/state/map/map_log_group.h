/* map_log_group.h: finds log groups in the cluster map. A group is represented by the stream of its
 * events (proto/log_group.h). Results point into the map. */
#ifndef SLUICE_MAP_LOG_GROUP_H
#define SLUICE_MAP_LOG_GROUP_H

#include "proto/log_group.h"
#include "server/state/cluster_map.h"

/* Returns the log group, or NULL if it does not exist or is being deleted. */
const struct map_stream *map_log_group(const struct cluster_map *m, const char *account,
                                       const char *name);
/* Given either hidden stream of a log group, returns the one of this type, or NULL. */
const struct map_stream *map_log_group_part(const struct cluster_map *m, const struct map_stream *s,
                                            enum internal_type type);
const char *map_log_group_name(const struct map_stream *group);
/* Returns the group's settings, without its tags. */
Sluice__LogGroup map_log_group_describe(const struct map_stream *group);
/* Returns the account's groups whose names begin with `prefix` and sort after `after`, in order
 * and followed by NULL. The caller frees the array. */
const struct map_stream **map_log_groups(const struct cluster_map *m, const char *account,
                                         const char *prefix, const char *after);

#endif
