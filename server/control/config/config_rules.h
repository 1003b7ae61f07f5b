/* config_rules.h: how the cluster's settings follow from commands and the nodes' files. Pure.
 * README.md has the rules. All strings and arrays of a Sluice__ClusterConfig are on the heap. */
#ifndef SLUICE_CONFIG_RULES_H
#define SLUICE_CONFIG_RULES_H

#include "server/settings_cluster.h"
#include "server/state/map/map_config.h"
#include "sluice.pb-c.h"

/* Returns a copy of the stored settings, which is empty if `stored` is NULL or malformed. */
Sluice__ClusterConfig *config_load(const struct map_config *stored);
void config_free(Sluice__ClusterConfig *config);
/* Returns NULL if no node has reported the setting. Its value is empty until it is decided. */
Sluice__ClusterSetting *config_find(const Sluice__ClusterConfig *config, const char *name);
/* Returns NULL if the node has never reported the setting. */
Sluice__NodeSetting *config_find_node(const Sluice__ClusterSetting *s, uint32_t node);

/* Records a value in a node's files. Ignores settings that this program does not know. */
void config_record(Sluice__ClusterConfig *config, uint32_t node, const char *name,
                   const char *value);
void config_record_files(Sluice__ClusterConfig *config, uint32_t node,
                         const struct settings *files);
void config_forget_node(Sluice__ClusterConfig *config, uint32_t node);
/* Gives each setting the value that follows from the recorded files. `members` are the nodes whose
 * files count. With `majority_suffices`, a first value does not wait for all of them. */
void config_decide(Sluice__ClusterConfig *config, const uint32_t *members, unsigned n_members,
                   bool majority_suffices);

/* Returns the safest or the most common value in the nodes' files. */
const char *config_choose(const Sluice__ClusterSetting *s);
/* Sets a canonical value by command. With NULL, returns to the value of config_choose(). */
void config_set(Sluice__ClusterSetting *s, const char *value);
/* Returns the loss that a change to `value` causes, or NULL if it needs no confirmation. */
const char *config_danger(const Sluice__ClusterSetting *s, const char *value);
/* Repeats the commands of a backup, except those that need a confirmation and those for settings
 * that a command has set in `config`. Returns true if it changed anything. */
bool config_restore(Sluice__ClusterConfig *config, const Sluice__ClusterConfig *backup,
                    const struct settings *current);

/* Returns true if the node's files have another value, which no command has overridden. */
bool config_node_differs(const Sluice__ClusterSetting *s, const Sluice__NodeSetting *node);
/* Copies the decided values to `s`. */
void config_apply(const Sluice__ClusterConfig *config, struct settings *s);

#endif
