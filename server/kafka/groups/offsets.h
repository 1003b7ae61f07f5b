/* The committed offsets of a group. */
#ifndef SLUICE_KAFKA_GROUPS_OFFSETS_H
#define SLUICE_KAFKA_GROUPS_OFFSETS_H

#include "server/kafka/groups/group.h"

/* ---- offset_requests.c ---- */

int16_t kafka_group_commit_offsets(struct kafka_group *g, struct kafka_group_op *op);
int16_t kafka_group_commit_in_transaction(struct kafka_group *g, struct kafka_group_op *op);
int16_t kafka_group_fetch_offsets(struct kafka_group *g, struct kafka_group_op *op);
int16_t kafka_group_delete_offsets(struct kafka_group *g, struct kafka_group_op *op);

/* ---- offsets.c ---- */

/* Returns the offset -1 of the topic's partition 0, as a first commit would store it now. */
struct kafka_group_offset kafka_group_offset_make(const struct kafka_group *g,
                                                  const struct map_stream *s);
/* Orders offsets by topic and partition. */
int kafka_group_offset_compare(const void *a, const void *b);
/* Returns the size that counts toward the limits, or 0 for NULL. */
size_t kafka_group_offset_bytes(const struct kafka_group *g, const struct kafka_group_offset *o);
/* Allocates a structure of `size` bytes that begins with a deep copy. free() releases both. */
void *kafka_group_offset_copy(const struct kafka_group_offset *offset, size_t size);
/* Returns true if the offset's topic has been deleted. */
bool kafka_group_offset_is_orphaned(const struct kafka_groups *t,
                                    const struct kafka_group_offset *o);

/* Returns the offset or NULL, and sets *index to its place in g->offsets. */
struct kafka_group_offset *kafka_group_offset_find(const struct kafka_group *g, const char *topic,
                                                   uint32_t partition, size_t *index);
/* Returns the group's first offset of a topic, or NULL. */
const struct kafka_group_offset *kafka_group_offset_first(const struct kafka_group *g,
                                                          const char *topic);
/* Returns the first offset of the topic after that of `previous`, which is NULL at the start. */
const struct kafka_group_offset *
kafka_group_offset_next_topic(const struct kafka_group *g,
                              const struct kafka_group_offset *previous);
/* Returns where the group continues in a partition: at its committed offset, at the start if the
 * partition was added after the first commit (K7), and otherwise at the offset -1. */
struct kafka_group_offset kafka_group_position(const struct kafka_group *g, const char *topic,
                                               int32_t partition);
/* Returns true if the table has capacity for the offset, which the caller then sets. */
bool kafka_group_offset_admit(struct kafka_group *g, const struct kafka_group_offset *offset);
/* Copies an offset into the group. */
void kafka_group_offset_set(struct kafka_group *g, const struct kafka_group_offset *offset);
void kafka_group_offset_remove(struct kafka_group *g, size_t index);
/* Returns how long an idle group keeps its offsets. Unless the table's retention was shortened or
 * its space is needed, that is at least as long as its topics keep their records. */
uint64_t kafka_group_offsets_retention_ms(const struct kafka_group *g);
/* Parks or removes the offsets of deleted topics, and brings back those of restored ones. */
void kafka_group_offsets_prune(struct kafka_group *g);
/* Removes the parked offsets whose time is over or whose space is needed, or all of them. */
void kafka_group_parked_expire(struct kafka_group *g, bool all);

#endif
