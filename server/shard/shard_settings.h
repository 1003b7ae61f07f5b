/* shard_settings.h: a change of the cluster's settings reaches the shards that are open. */
#ifndef SLUICE_SHARD_SETTINGS_H
#define SLUICE_SHARD_SETTINGS_H

struct lane;
struct settings;
struct shard;

/* Copies the settings to the lane, and updates what its shards have derived from them. */
void shard_apply_settings(struct lane *l, const struct settings *settings);
/* Restarts the rate limits of the shard's registered consumers. */
void shard_push_reset_limits(struct shard *s);

#endif
