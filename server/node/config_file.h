/* config_file.h: DATA/cluster-settings, a node's copy of the cluster's settings. Without a quorum,
 * a starting node has only the controller's last snapshot, which may be old or missing.
 *
 *   u32 magic | u8 version = 1 | 16 B cluster id | settings (map_config.h) | u32 CRC32C */
#ifndef SLUICE_CONFIG_FILE_H
#define SLUICE_CONFIG_FILE_H

#include "server/state/map/map_config.h"
#include "storage/env.h"

#define CONFIG_FILE_NAME "cluster-settings"

void config_file_encode(const uint8_t cluster_id[16], const struct map_config *config,
                        struct out_buffer *out);
/* Returns NULL if the data is damaged, or belongs to another cluster. */
struct map_config *config_file_decode(const uint8_t cluster_id[16], const uint8_t *data, size_t n);
/* Returns 0, -EBADMSG if config_file_decode() fails, or another -errno. */
int config_file_load(struct env *env, const char *dir, const uint8_t cluster_id[16],
                     struct map_config **out);
/* Replaces the file durably. May run on a helper thread. Returns 0 or -errno. */
int config_file_store(struct env *env, const char *dir, const struct out_buffer *bytes);

#endif
