/* state_usage.h: who holds how much of the controller's state, and what an entry adds. Pure.
 *
 * A stream counts for its creator, with its shards, consumers, tags and policies. A job,
 * connection or IAM object counts for the last user other than an administrator who enlarged it.
 * Without one, a job counts for its owner. Everything else counts for its account, as the user
 * TENANT_OF_ACCOUNT. */
#ifndef SLUICE_CONTROL_STATE_USAGE_H
#define SLUICE_CONTROL_STATE_USAGE_H

#include "server/access/tenant.h"
#include "server/state/controller_entry.h"

enum { CLUSTER_JOBS_MAX = 2000, CLUSTER_CONNECTIONS_MAX = 1000 };

/* X(id, label, the limit that the leader or the state machine enforces) */
#define STATE_POOLS(X) \
    X(STREAMS, "streams", CLUSTER_STREAMS_MAX) \
    X(SHARDS, "shards", CLUSTER_SHARDS_MAX) \
    X(STREAM_BYTES, "stream_metadata_bytes", RESOURCES_BYTES_MAX) \
    X(IAM_OBJECTS, "iam_objects", ACCESS_OBJECTS_MAX) \
    X(IAM_BYTES, "iam_bytes", ACCESS_BYTES_MAX) \
    X(JOBS, "jobs", CLUSTER_JOBS_MAX) \
    X(CONNECTIONS, "job_connections", CLUSTER_CONNECTIONS_MAX) \
    X(JOB_BYTES, "job_definition_bytes", ACCESS_BYTES_MAX) \
    X(KEYS, "keys", KEYS_MAX) \
    X(KEY_MATERIALS, "key_materials", KEY_MATERIALS_MAX - KEY_MATERIALS_KEPT) \
    X(KEY_ALIASES, "key_aliases", KEY_ALIASES_MAX) \
    X(KEY_BYTES, "key_metadata_bytes", KEY_TEXTS_MAX)

enum state_pool {
#define X(id, label, limit) STATE_##id,
    STATE_POOLS(X)
#undef X
        STATE_POOL_COUNT
};

static inline bool state_pool_is_by_account(enum state_pool pool)
{
    return pool >= STATE_KEYS;
}

struct state_usage {
    struct fair_pool pools[STATE_POOL_COUNT]; /* their limits exclude the administrators' part */
    struct cluster_map *map;                  /* whose streams were counted; a reference */
    uint64_t access_version, jobs_version, keys_version; /* that were counted */
    bool has_several_accounts;                           /* with a user or role */
};

void state_usage_init(struct state_usage *u, struct fair_pools *list);
void state_usage_deinit(struct state_usage *u);
/* Counts the parts of the map that have changed. */
void state_usage_count(struct state_usage *u, struct cluster_map *map);
/* Compares the streams' pools with a count of all streams. It is slow, and meant for assertions. */
bool state_usage_matches_map(const struct state_usage *u);

struct state_demand {
    char account[TENANT_ACCOUNT_SIZE], user[TENANT_USER_SIZE]; /* "": the entry adds nothing */
    uint64_t of[STATE_POOL_COUNT];
    bool is_upkeep; /* a small change of an existing object, such as a user's second access key */
};

struct state_demand state_demand_measure(const struct cluster_map *map,
                                         const struct controller_entry *e);

#endif
