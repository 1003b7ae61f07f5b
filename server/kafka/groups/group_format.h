/* Encodes and decodes a group without its offsets, as items.h specifies. Pure. */
#ifndef SLUICE_KAFKA_GROUPS_GROUP_FORMAT_H
#define SLUICE_KAFKA_GROUPS_GROUP_FORMAT_H

#include "server/kafka/groups/group.h"

/* Uses the newest version that the table's feature level allows. The caller frees the result. */
struct kafka_pieces kafka_group_encode(const struct kafka_group *g);
/* Fills in an empty group. Returns false if the bytes are malformed. */
bool kafka_group_decode(struct kafka_group *g, struct kafka_bytes bytes);
/* Returns an upper limit of the items in addition to the first, for a group of this size. */
size_t kafka_group_extra_items(const struct kafka_groups *t, size_t bytes);

#endif
