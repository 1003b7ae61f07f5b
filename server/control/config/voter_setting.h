/* voter_setting.h: the setting controller-nodes while it is not set.
 *
 * Its value is then 0, and the planner chooses the number of voters. Programs below
 * FEATURE_LEVEL_RECOVERY have the default 3 and refuse 0, so 3 is used until that level. */
#ifndef SLUICE_VOTER_SETTING_H
#define SLUICE_VOTER_SETTING_H

#include <string.h>

#include "server/settings.h"

#define VOTERS_SETTING "controller-nodes"
#define VOTERS_UNSET "0"
#define VOTERS_OLD_DEFAULT "3"
/* A node reports the old default, followed by this name, which an older leader ignores. */
#define VOTERS_UNSET_MARK "controller-nodes-unset"

static inline bool voter_setting_is_unset(const char *name, const char *value)
{
    return strcmp(name, VOTERS_SETTING) == 0 && strcmp(value, VOTERS_UNSET) == 0;
}

/* Returns the number of voters at formation, when no zones and feature levels are known. */
static inline unsigned voter_setting_initial(const struct settings *s)
{
    return s->controller_nodes != 0 ? (unsigned)s->controller_nodes : 3;
}

#endif
