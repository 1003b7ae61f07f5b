/* What a stream remembers about the origin of its records, so that they stay protected. Pure.
 *
 * From FEATURE_LEVEL_SAFE_DEFAULTS, two topic settings hold lists that are separated by spaces. No
 * request can set or remove a setting whose name has a colon. */
#ifndef SLUICE_MAP_ORIGINS_H
#define SLUICE_MAP_ORIGINS_H

#include "server/state/cluster_map.h"

#define ORIGIN_NAMES "sluice:copy-of"    /* of a restored copy: its original, and those of that */
#define ORIGIN_KEYS "sluice:source-keys" /* of a view's table: the KMS keys of deleted sources */

bool map_origins_is_setting(const char *name);

/* These return false if the list has no entry at this index. */
bool map_origins_get_name(const struct map_stream *s, unsigned i, char out[NAME_MAX_LEN + 1]);
bool map_origins_get_key(const struct map_stream *s, unsigned i, uint8_t out[16]);
/* Returns true, with its id, if a key of ORIGIN_KEYS is disabled or deleted. */
bool map_origins_find_unusable_key(const struct cluster_map *m, const struct map_stream *s,
                                   uint8_t out[16]);

/* Adds the missing entries of `list`, which may be NULL, to a setting, and replaces *configs.
 * Returns false if the setting would be too long, or one too many. */
bool map_origins_add(struct map_resource *configs, const char *setting, const char *list);
/* Like map_origins_add(), with both lists of `from`. */
bool map_origins_inherit(struct map_resource *configs, const struct map_stream *from);

#endif
