/* The consumer groups of one coordinator, as a state machine without a clock or I/O.
 *
 * The owner sets the map and the time, applies operations and ticks, stores the resulting writes
 * (items.h), and only then sends the responses of the finished operations (K8). */
#ifndef SLUICE_KAFKA_GROUPS_TABLE_H
#define SLUICE_KAFKA_GROUPS_TABLE_H

#include "proto/feature_levels.h"
#include "proto/list.h"
#include "proto/util/fair_pool.h"
#include "server/kafka/protocol/codec.h"
#include "server/state/cluster_map.h"

enum {
    KAFKA_GROUP_NAME_MAX = 400, /* bytes; the group's ARN must fit RIGHTS_ARN_MAX */
    KAFKA_GROUP_MEMBERS_MAX = 2000,
    KAFKA_GROUP_PROTOCOLS_MAX = 16,     /* that one classic member offers */
    KAFKA_GROUP_PARTITIONS_MAX = 50000, /* that the coordinator assigns in one group */
    KAFKA_GROUP_BYTES_MAX = 3 << 20,    /* of members and assignments, which fit one log entry */
    KAFKA_GROUP_METADATA_MAX = 4096,    /* bytes with one committed offset */
    KAFKA_GROUP_TRANSACTIONS_MAX = KAFKA_GROUP_MEMBERS_MAX,

    /* The capacity of one table in which no offset is evicted (capacity.c). */
    KAFKA_GROUPS_MAX = 4096,
    KAFKA_GROUPS_BYTES_MAX = 11 << 20,
    /* The whole capacity of one table. */
    KAFKA_TABLE_GROUPS_MAX = 8192, /* their names fit one reply */
    KAFKA_TABLE_BYTES_MAX = 24 << 20,

    KAFKA_INITIAL_REBALANCE_DELAY_MS = 500, /* so that members that start together join together */

    /* These are Kafka's defaults. */
    KAFKA_SESSION_MIN_MS = 6000,
    KAFKA_SESSION_MAX_MS = 1800000,
    KAFKA_CONSUMER_SESSION_MS = 45000,
    KAFKA_CONSUMER_HEARTBEAT_MS = 5000,
    KAFKA_GROUP_RETENTION_MS = 7 * 24 * 3600 * 1000,
    KAFKA_UNUSED_GROUP_RETENTION_MS = 600000 /* for a group without offsets */
};

enum kafka_group_check {
    KAFKA_CHECK_TOPIC,              /* may the caller read a topic that the request names? */
    KAFKA_CHECK_COMMITTED_TOPIC,    /* as above, but an ACL must allow Read instead of Describe */
    KAFKA_CHECK_LISTED_TOPIC,       /* may the caller read a topic that the table found? */
    KAFKA_CHECK_LISTED_GROUP,       /* may the caller describe this group? */
    KAFKA_CHECK_USED_TOPIC,         /* may the caller read or write a topic that the table found? */
    KAFKA_CHECK_LISTED_TRANSACTION, /* may the caller describe this transactional id? */
    KAFKA_CHECK_ADMINISTRATOR       /* may the caller exceed a share? */
};

/* A request for one group, or ListGroups. The owner has authorized the caller for that group. */
struct kafka_group_op {
    const struct kafka_api *api;
    int16_t version;
    const void *request; /* OffsetFetch in the form of version 8 and later */
    const char *client_id, *client_host;
    uint8_t random[16];      /* for a new member's id */
    uint64_t map_version;    /* of the front */
    uint64_t access_version; /* changes with the policies */
    bool (*allows)(struct kafka_group_op *op, enum kafka_group_check check, const char *name);
    struct arena arena; /* without a limit; the owner initializes and frees it */

    void *response;            /* the table's, until the operation is finished */
    int16_t error;             /* output: the error of the request as a whole */
    struct out_buffer encoded; /* output: the response; the owner frees it */
    STAILQ_ENTRY(kafka_group_op) next;
    const char *user; /* input: as in struct tenant */

    /* Input for TxnOffsetCommit: the serial of the transaction that it has joined, or an error. */
    uint64_t serial;
    int16_t join_error;
};
STAILQ_HEAD(kafka_group_ops, kafka_group_op);

/* An array of pointers. */
struct kafka_group_list {
    void **at;
    size_t n;
};

enum kafka_group_event {
    KAFKA_EVENT_EXPIRED,    /* the group is about to be deleted with its offsets */
    KAFKA_EVENT_EVICTED,    /* the group is about to be deleted early */
    KAFKA_EVENT_UNDECIDED,  /* a member's pattern has skipped a topic */
    KAFKA_EVENT_OVER_SHARE, /* the group may not grow, because of its creator's share */
    KAFKA_EVENT_GROWN,      /* the group is about to rebalance for added partitions */
    KAFKA_EVENT_KINDS
};

struct kafka_group;

struct kafka_groups {
    /* The owner sets these before each call. */
    const struct cluster_map *map;
    uint64_t now_ms, wall_ms; /* monotonic for timeouts; the log's time for retention */
    uint64_t retention_ms;    /* of offsets; initially KAFKA_GROUP_RETENTION_MS */
    uint64_t keep_deleted_ms; /* for which a deleted topic can be restored */

    /* Optional. It must not change the table. `topic` is set only for UNDECIDED and GROWN. */
    void (*report)(void *arg, const struct kafka_group *g, enum kafka_group_event event,
                   const char *topic);
    void *report_arg;

    struct kafka_group_ops finished; /* the owner removes them */
    uint64_t deadline_ms;            /* when a tick is due; UINT64_MAX: never */

    char account[16];
    struct kafka_group_list groups;             /* by name */
    struct kafka_group_list changed;            /* groups that need writes */
    struct kafka_group_list removals;           /* of items (struct kafka_group_write) */
    size_t bytes;                               /* at least the size of the items */
    size_t guaranteed_bytes, guaranteed_groups; /* of offsets that are never evicted */
    bool extended;                              /* FEATURE_LEVEL_KAFKA_GROUP_PAGES is active */
    struct kafka_group_pools *pools;            /* shares.h; optional; set before loading */
    struct kafka_group_op *op;                  /* that is being applied, or NULL */

    /* For recovery.h. */
    uint32_t recoveries;      /* of the shard, as far as the table has followed them */
    int32_t first_generation; /* of a new group */

    /* The items of transactions (items.c). */
    uint64_t last_number;
    struct kafka_group_list decisions, late_removals; /* the first and last writes of a batch */
    size_t late_bytes;                                /* in `bytes`, until those removals */
};

struct kafka_groups *kafka_groups_new(const char *account);
/* Frees the table, and appends its finished and waiting operations to `abandoned`. */
void kafka_groups_free(struct kafka_groups *t, struct kafka_group_ops *abandoned);

/* Applies an operation for which kafka_group_request_name() is not NULL. It is finished at once,
 * except that JoinGroup and SyncGroup may wait for other operations or for a tick. */
void kafka_groups_apply(struct kafka_groups *t, struct kafka_group_op *op);
/* Handles the timeouts that have passed, and sets deadline_ms. */
void kafka_groups_tick(struct kafka_groups *t);
/* Deletes the offsets of deleted topics, and the groups that have expired at `expiry_ms`. */
void kafka_groups_expire(struct kafka_groups *t, uint64_t expiry_ms);

#endif
