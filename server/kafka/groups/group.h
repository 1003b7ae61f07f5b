/* A group, its members and its offsets: the structures behind table.h. */
#ifndef SLUICE_KAFKA_GROUPS_GROUP_H
#define SLUICE_KAFKA_GROUPS_GROUP_H

#include "server/kafka/groups/pieces.h"
#include "server/kafka/groups/profile.h"
#include "server/kafka/groups/table.h"

#define KAFKA_CONSUMER_PROTOCOL_TYPE "consumer"

enum {
    /* Overheads in bytes that count toward the limits, in addition to names and metadata. */
    KAFKA_ITEM_COST = 200,
    KAFKA_MEMBER_COST = 256,
    KAFKA_TOPIC_COST = 160,
    KAFKA_PARTITION_COST = 9,

    KAFKA_EPOCH_JOIN = 0,
    KAFKA_EPOCH_LEAVE = -1,
    KAFKA_EPOCH_STATIC_LEAVE = -2,

    KAFKA_GROUP_DEFERRED = INT16_MAX /* from a handler: something else finishes the operation */
};

struct kafka_member {
    struct kafka_profile profile; /* points into `stored` */
    struct out_buffer stored;
    size_t index; /* in the group's members */
    uint64_t session_deadline_ms;
    uint64_t rebalance_deadline_ms; /* for SyncGroup, or to revoke partitions; 0: none */

    /* The classic protocol. */
    struct kafka_group_op *join, *sync; /* waiting requests */
    uint64_t rejoin_deadline_ms;        /* in a consumer group (mixed.h); 0: none */

    /* The consumer protocol. */
    int32_t epoch, previous_epoch;
    uint64_t regex_map_version, regex_access_version; /* when the pattern's last pass started */
    char *regex_next; /* the topic with which that pass continues; NULL: it is complete */
};

/* A member id that was issued but has not joined yet. It is not stored. */
struct kafka_pending_member {
    uint64_t deadline_ms;
    char id[];
};

/* A partition under the consumer protocol. It moves to its target once it has no owner. */
struct kafka_group_partition {
    struct kafka_member *owner, *target;
    int32_t epoch; /* the owner's, when it received the partition */
    bool revoking; /* the owner was asked to release it */
    bool reported; /* only while a classic owner's JoinGroup is handled */
};

struct kafka_group_topic {
    uint8_t id[16];
    char name[NAME_MAX_LEN + 1];
    bool subscribed; /* false: it is kept only until its partitions are released */
    struct kafka_group_partition *partitions;
    uint32_t n_partitions;
};

struct kafka_group_offset {
    const char *topic;
    uint32_t partition;
    int64_t offset;
    int32_t leader_epoch;
    struct kafka_bytes metadata;
    uint64_t committed_ms;
    uint32_t first_partitions; /* the topic's partition count at the group's first commit (K7) */
    /* These distinguish a deleted topic from one that an outdated map lacks. */
    uint8_t topic_id[16];
    uint64_t topic_created_ms, map_version;
    uint64_t parked_ms; /* when this coordinator found its topic deleted */
    bool stored, dirty;
};

/* The values are stored. */
enum kafka_classic_state {
    KAFKA_CLASSIC_EMPTY = 0,
    KAFKA_CLASSIC_PREPARING = 1,
    KAFKA_CLASSIC_COMPLETING = 2,
    KAFKA_CLASSIC_STABLE = 3
};

/* Whether a group's offsets may be evicted (capacity.c). The values are stored. */
enum kafka_tenure {
    KAFKA_TENURE_GUARANTEED = 0,
    KAFKA_TENURE_PROVISIONAL = 1,
    KAFKA_TENURE_RESUMED = 2 /* provisional, but evicted last, because a member has returned */
};

struct kafka_group_row;

struct kafka_group {
    struct kafka_groups *table;
    char *name;
    bool consumer_protocol;          /* KIP-848 instead of the classic protocol */
    int32_t generation;              /* or the group epoch */
    char *protocol_type, *protocol;  /* never NULL; the protocol is the assignor */
    uint64_t active_ms;              /* wall time of the last commit or change of members */
    struct kafka_group_list members; /* in no order */
    struct kafka_group_list offsets; /* by topic and partition */
    struct kafka_group_list parked;  /* likewise: those of deleted topics that may be restored */

    /* For pending_offsets.h. Both count in offset_bytes. */
    struct kafka_group_list transactions;    /* by number */
    struct kafka_group_list pending_offsets; /* by topic, partition and number */

    /* The classic protocol. */
    enum kafka_classic_state state;
    struct kafka_member *leader;
    struct kafka_group_list pending;
    uint64_t join_deadline_ms;
    uint64_t delay_deadline_ms; /* the first rebalance waits for more members; 0: it does not */

    /* The consumer protocol. */
    struct kafka_group_list topics; /* by id */
    bool subscriptions_changed;

    uint64_t topics_map_version, offsets_map_version; /* that they were last compared with */
    size_t bytes, offset_bytes;                       /* the first is without the offsets */
    size_t stored_bytes,
        charged_bytes; /* with the items' overhead: at the last write, and in t->bytes */
    enum kafka_tenure tenure;
    struct kafka_pieces stored; /* what the items have */
    bool dirty, in_changed;

    /* The last measurement of the lag (summary.h). */
    struct kafka_group_row *lags;
    size_t n_lags;
    uint64_t lag_ms; /* 0: there was a commit since */

    /* For shares.h. */
    char *creator; /* NULL: unknown */
    struct fair_share *groups_share, *bytes_share;
    size_t counted_bytes;

    /* For growth.h. */
    struct kafka_group_list followed; /* the assigned topics, by id */
    uint64_t followed_map_version, growth_pause_end_ms;
};

void kafka_group_list_insert(struct kafka_group_list *list, size_t index, void *element);
void kafka_group_list_append(struct kafka_group_list *list, void *element);
void kafka_group_list_remove(struct kafka_group_list *list, size_t index);
/* Searches a sorted list. Returns the element or NULL, and sets *index to where it belongs. */
void *kafka_group_list_search(const struct kafka_group_list *list, const void *key,
                              int (*compare)(const void *key, const void *element), size_t *index);

/* Returns the deadline that is `after_ms` from now, and schedules a tick for it. */
uint64_t kafka_groups_deadline(struct kafka_groups *t, uint64_t after_ms);
/* Returns true if the deadline has passed, and otherwise schedules a tick. 0 never passes. */
bool kafka_groups_is_due(struct kafka_groups *t, uint64_t deadline_ms);
/* Returns the topic with this name in the table's account, or NULL. */
const struct map_stream *kafka_groups_topic(const struct kafka_groups *t, const char *name);
/* Encodes the response, so it may point into the table, and adds the operation to `finished`. */
void kafka_groups_finish(struct kafka_groups *t, struct kafka_group_op *op, int16_t error);

struct kafka_group *kafka_group_find(const struct kafka_groups *t, const char *name);
/* Returns the first group after `name`, or the first of all for NULL. Returns NULL at the end. */
struct kafka_group *kafka_group_next(const struct kafka_groups *t, const char *name);
/* Finds the group or adds an empty one. It is kept only if it is changed or gets a pending id. */
struct kafka_group *kafka_group_open(struct kafka_groups *t, const char *name);
/* Returns true if nothing of the group is stored or about to be stored. */
bool kafka_group_is_new(const struct kafka_group *g);
/* Returns true if the group has members, or has recently had members or a commit. */
bool kafka_group_is_live(const struct kafka_group *g);
/* Returns true if a member, an issued member id or a transaction prevents expiry and eviction. */
bool kafka_group_is_in_use(const struct kafka_group *g);
/* Deletes a group without members, and its committed and pending offsets. */
void kafka_group_delete(struct kafka_group *g);
void kafka_group_report(const struct kafka_group *g, enum kafka_group_event event,
                        const char *topic);
/* Schedules the writes of the group's dirty parts. */
void kafka_group_mark_changed(struct kafka_group *g);
/* Restarts the group's retention period, too. */
void kafka_group_mark_active(struct kafka_group *g);
/* Schedules a write of the group's members, too. */
void kafka_group_mark_dirty(struct kafka_group *g);
/* Replaces g->protocol_type or g->protocol with a copy of `value`. */
void kafka_group_set_string(struct kafka_group *g, char **field, const char *value);

bool kafka_member_is_classic(const struct kafka_member *m);
struct kafka_member *kafka_member_find(const struct kafka_group *g, const char *id);
/* Returns NULL if there is no such static member, or if `instance_id` is NULL. */
struct kafka_member *kafka_member_find_static(const struct kafka_group *g, const char *instance_id);
/* Returns a new member id in the operation's arena. */
const char *kafka_member_make_id(struct kafka_group_op *op, const char *prefix);
/* Returns true if the limits allow this profile for the member, or for a new one if m is NULL. */
bool kafka_member_fits(const struct kafka_group *g, const struct kafka_member *m,
                       const struct kafka_profile *profile);
/* Copies the profile to the member, or to a new one if m is NULL. Returns that member. The profile
 * may point into the member's old one, and is then invalid afterwards. */
struct kafka_member *kafka_member_set(struct kafka_group *g, struct kafka_member *m,
                                      const struct kafka_profile *profile);
void kafka_member_renew(struct kafka_group *g, struct kafka_member *m);
/* Removes a member that has no waiting request and no partitions. */
void kafka_member_remove(struct kafka_group *g, struct kafka_member *m);
void kafka_member_free(struct kafka_member *m);

#endif
