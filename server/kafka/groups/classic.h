/* The classic group protocol, in which one member computes the assignments.
 *
 *   Empty -> PreparingRebalance -> CompletingRebalance -> Stable -> PreparingRebalance ...
 *            JoinGroup waits       SyncGroup waits for the leader's */
#ifndef SLUICE_KAFKA_GROUPS_CLASSIC_H
#define SLUICE_KAFKA_GROUPS_CLASSIC_H

#include "server/kafka/groups/group.h"

/* ---- classic_requests.c ---- */

int16_t kafka_classic_join(struct kafka_group *g, struct kafka_group_op *op);
int16_t kafka_classic_sync(struct kafka_group *g, struct kafka_group_op *op);
int16_t kafka_classic_heartbeat(struct kafka_group *g, struct kafka_group_op *op);
int16_t kafka_classic_leave(struct kafka_group *g, struct kafka_group_op *op);
/* Finds a member of the current generation and renews its session. Returns 0 or the error. */
int16_t kafka_classic_validate(struct kafka_group *g, const char *id, const char *instance_id,
                               int32_t generation, struct kafka_member **member);

/* ---- classic.c ---- */

/* Starts a rebalance unless one is being prepared, and completes it if all members have joined. */
void kafka_classic_rebalance(struct kafka_group *g);
/* Starts the timeouts of a group that was loaded. */
void kafka_classic_resume(struct kafka_group *g);
void kafka_classic_tick(struct kafka_group *g);

/* Returns true if all classic members offer the protocol. */
bool kafka_classic_all_support(const struct kafka_group *g, const char *protocol);
/* Returns the common protocol that most members prefer. */
const char *kafka_classic_select_protocol(const struct kafka_group *g);
/* Fills in a JoinGroup response for the current generation. */
void kafka_classic_fill_join(const struct kafka_group *g, const struct kafka_member *m,
                             struct kafka_group_op *op);
void kafka_classic_fail_waiting(struct kafka_group *g, struct kafka_member *m, int16_t error);
/* Removes a member. The caller then starts a rebalance. */
void kafka_classic_remove(struct kafka_group *g, struct kafka_member *m);

/* Remembers an issued member id for `timeout_ms`. Returns false at a limit. */
bool kafka_classic_add_pending(struct kafka_group *g, const char *id, uint32_t timeout_ms);
/* Forgets an issued member id. Returns false if it is unknown. */
bool kafka_classic_take_pending(struct kafka_group *g, const char *id);
void kafka_classic_expire_pending(struct kafka_group *g);

#endif
