/* The online change between the two protocols, from feature level 15 on.
 *
 * A classic group becomes a consumer group when a member with KIP-848 joins. The coordinator then
 * also assigns the partitions of the classic members, whose generation is their epoch. The group
 * becomes classic again when only such members remain. */
#ifndef SLUICE_KAFKA_GROUPS_MIXED_H
#define SLUICE_KAFKA_GROUPS_MIXED_H

#include "server/kafka/groups/group.h"

/* ---- mixed_conversion.c ---- */

/* Converts a classic group with members. Returns 0, or an error and changes nothing. */
int16_t kafka_mixed_upgrade(struct kafka_group *g, struct kafka_group_op *op, const char **message);
/* Converts a consumer group if all members are classic and have reached its epoch. */
void kafka_mixed_try_downgrade(struct kafka_group *g);

/* ---- mixed_requests.c: the requests of classic members in a consumer group ---- */

/* Gives the profile to `m`, or to a new member if that is NULL, and reconciles the member. */
int16_t kafka_mixed_join(struct kafka_group *g, struct kafka_member *m, struct kafka_group_op *op,
                         struct kafka_profile profile);
int16_t kafka_mixed_sync(struct kafka_group *g, struct kafka_member *m, struct kafka_group_op *op);
int16_t kafka_mixed_heartbeat(struct kafka_group *g, struct kafka_member *m);

/* Decodes a classic consumer's subscription into the arena. Returns false if it is malformed. */
bool kafka_mixed_subscription(const struct kafka_profile *p, struct arena *arena,
                              struct kafka_consumer_protocol_subscription *subscription);
/* Encodes the member's partitions as a classic assignment, in the arena. */
struct kafka_bytes kafka_mixed_assignment(const struct kafka_group *g, const struct kafka_member *m,
                                          struct arena *arena);

#endif
