/* store_role.c: see store_role.h. */
#include "server/tiering/store/store_role.h"

#include <string.h>

#include "server/tiering/store/lane_store.h"
#include "server/tiering/store/store_config.h"

enum store_role store_role_of(const Sluice__StoreConfig *m)
{
    /* An earlier release's take-over clears only `fenced`. */
    if (m == NULL || m->fenced[0] == '\0') {
        return STORE_ROLE_OWNER;
    }
    if (strcmp(m->fenced, STORE_DRILL_REASON) == 0) {
        return STORE_ROLE_DRILL;
    }
    return m->replaced ? STORE_ROLE_REPLACED : STORE_ROLE_FENCED;
}

enum store_role store_role_in_map(const struct cluster_map *map)
{
    struct store_config config = {0};
    store_config_update(&config, map);
    enum store_role role = store_role_of(config.m);
    store_config_deinit(&config);
    return role;
}

enum store_role store_role_in_lane(const struct lane *l)
{
    return l->store != NULL ? store_role_of(l->store->config->m) : STORE_ROLE_OWNER;
}

const char *store_role_explain(enum store_role role)
{
    switch (role) {
    case STORE_ROLE_REPLACED:
        return "another cluster has replaced this one, which therefore accepts no records and runs "
               "no jobs: use the new cluster, or see 'sluice store describe'";
    case STORE_ROLE_DRILL:
        return "this cluster is a read-only copy for a drill, and runs no jobs because they would "
               "write to the original's destinations";
    default:
        return NULL;
    }
}
