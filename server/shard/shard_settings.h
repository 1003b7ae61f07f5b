/* shard_settings.h: a change of the cluster's settings reaches the shards that are open. */
#ifndef SLUICE_SHARD_SETTINGS_H
#define SLUICE_SHARD_SETTINGS_H

struct lane;
struct settings;

/* Copies the settings to the lane, and updates what its shards have derived from them. */
void shard_apply_settings(struct lane *l, const struct settings *settings);

#endif
