/* Helpers for tests in which users who are not administrators compete for a pool. */
#ifndef SLUICE_SERVER_SHARES_FIXTURE_H
#define SLUICE_SERVER_SHARES_FIXTURE_H

#include "tests/unit/server/cluster/server_users_fixture.h"

/* Creates a user who may do everything but manage access. */
static inline struct user make_team_user(struct client *admin, const char *name)
{
    const struct user u = make_user(admin, name);
    set_policy(admin, name,
               "{\"Version\":\"2012-10-17\",\"Statement\":"
               "{\"Effect\":\"Allow\",\"NotAction\":\"iam:*\",\"Resource\":\"*\"}}",
               name);
    return u;
}

/* Returns a pool of the first node's first lane. */
static inline struct fair_pool *find_pool(struct world *w, const char *name)
{
    struct fair_pool *pool = LIST_FIRST(&w->nodes[0].node->shared.lanes[0]->pools);
    while (pool != NULL && strcmp(pool->name, name) != 0) {
        pool = LIST_NEXT(pool, others);
    }
    CHECK(pool != NULL);
    return pool;
}

#endif
