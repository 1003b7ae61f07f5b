/* settings_cluster.h: the settings that belong to the cluster (settings_list.h), as strings.
 *
 * A value's canonical form is never empty, and two values are equal if their forms are. */
#ifndef SLUICE_SETTINGS_CLUSTER_H
#define SLUICE_SETTINGS_CLUSTER_H

#include "proto/util/err.h"
#include "server/settings.h"

enum { SETTING_VALUE_MAX = 64, CLUSTER_SETTINGS_MAX = 32 };

/* Returns the name of the cluster's i-th setting, or NULL if i is out of range. */
const char *settings_cluster_name(size_t i);
bool settings_belongs_to_cluster(const char *name);
/* Returns true if the setting changes only through the files of all nodes. */
bool settings_is_files_only(const char *name);
/* Writes the canonical form of a setting's value in `s`, or of its default if `s` is NULL. */
void settings_format(const struct settings *s, const char *name, char value[SETTING_VALUE_MAX]);
/* Returns 0 if a command may change the setting, or SLUICE_E_INVALID with the reason. */
int settings_check_changeable(const char *name, char err[ERR_MAX]);
/* Validates a new value for a changeable setting as if it were in a file with the settings `s`.
 * Returns 0 and its canonical form, or SLUICE_E_INVALID with the reason. */
int settings_parse_change(const struct settings *s, const char *name, const char *value,
                          char canonical[SETTING_VALUE_MAX], char err[ERR_MAX]);

#endif
