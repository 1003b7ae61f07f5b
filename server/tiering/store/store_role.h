/* store_role.h: what a cluster is to its object store, and what that forbids (T11). */
#ifndef SLUICE_STORE_ROLE_H
#define SLUICE_STORE_ROLE_H

#include <stdbool.h>

#include "sluice.pb-c.h"

/* StoreConfig.fenced of a drill. Earlier releases wrote the same text, so it must not change. */
#define STORE_DRILL_REASON "this cluster is a read-only copy, and the store belongs to the original"

/* All roles but the first have StoreConfig.fenced, and thus write nothing to the store. */
enum store_role {
    STORE_ROLE_OWNER,    /* also of a cluster without a store */
    STORE_ROLE_FENCED,   /* it still serves its clients */
    STORE_ROLE_REPLACED, /* it refuses puts and runs no jobs until an operator decides */
    STORE_ROLE_DRILL     /* restored with --read-only; it runs no jobs */
};

struct cluster_map;
struct lane;

/* `m` may be NULL. */
enum store_role store_role_of(const Sluice__StoreConfig *m);
/* Decodes the configuration in `map`, which may be NULL. */
enum store_role store_role_in_map(const struct cluster_map *map);
/* Uses the lane's decoded configuration, and is therefore cheap. */
enum store_role store_role_in_lane(const struct lane *l);

/* Returns why a cluster in this role runs no jobs and what to do about it, or NULL if it runs them.
 * For a replaced cluster, that is also why it refuses puts. */
const char *store_role_explain(enum store_role role);

#endif
