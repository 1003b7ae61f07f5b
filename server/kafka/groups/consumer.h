/* The consumer group protocol (KIP-848), in which the coordinator computes the assignments.
 *
 * Each change of subscriptions or topics starts a group epoch with new target partitions. A member
 * reaches that epoch when it has released the partitions that are no longer its target. */
#ifndef SLUICE_KAFKA_GROUPS_CONSUMER_H
#define SLUICE_KAFKA_GROUPS_CONSUMER_H

#include "server/kafka/groups/group.h"

/* ---- consumer_heartbeat.c ---- */

int16_t kafka_consumer_heartbeat(struct kafka_group *g, struct kafka_group_op *op);

/* ---- consumer.c ---- */

/* Starts an epoch if subscriptions or topics have changed. Returns false if some subscribed
 * partitions exceed a limit, and so remain unassigned. */
bool kafka_consumer_update_target(struct kafka_group *g);
/* Moves the member toward its target. Returns true if its assignment has changed. */
bool kafka_consumer_reconcile(struct kafka_group *g, struct kafka_member *m);
/* Frees the partitions that the member was asked to revoke. */
void kafka_consumer_release_revoked(struct kafka_group *g, struct kafka_member *m);
/* Removes a member and frees its partitions. The caller then updates the target. */
void kafka_consumer_remove(struct kafka_group *g, struct kafka_member *m);
/* Returns true if all members have the group's epoch and their target partitions. */
bool kafka_consumer_is_stable(const struct kafka_group *g);
/* Starts the timeouts of a group that was loaded. */
void kafka_consumer_resume(struct kafka_group *g);
void kafka_consumer_tick(struct kafka_group *g);

struct kafka_partition_cursor {
    size_t topic;
    uint32_t partition;
};

/* Iterates over the group's partitions, starting with a zeroed cursor. Returns NULL at the end. */
struct kafka_group_partition *kafka_consumer_next_partition(const struct kafka_group *g,
                                                            struct kafka_partition_cursor *c);
/* Returns what a topic adds to the size of a group. */
size_t kafka_consumer_topic_bytes(const char *name, uint32_t n_partitions);
void kafka_consumer_remove_topic(struct kafka_group *g, size_t index);
/* Adds a topic or extends it to `n_partitions`, whatever the limits. */
struct kafka_group_topic *kafka_consumer_add_topic(struct kafka_group *g, const uint8_t id[16],
                                                   const char *name, uint32_t n_partitions);
/* Returns NULL if the group does not have the partition. */
struct kafka_group_partition *kafka_consumer_partition(const struct kafka_group *g,
                                                       const uint8_t topic_id[16],
                                                       int32_t partition);
/* Returns the number of the member's assigned or target partitions of a topic, and lists them. */
int32_t kafka_consumer_list_partitions(const struct kafka_group_topic *topic,
                                       const struct kafka_member *m, bool target,
                                       struct arena *arena, int32_t **partitions);

#endif
