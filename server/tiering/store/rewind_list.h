/* rewind_list.h: the rounds at which restores to an earlier point began a new history. Pure.
 *
 * The tails of the rounds before such a restore can belong to the history that it has abandoned.
 * The list is the object REWIND_LIST_NAME of type ACCESS_STORE (feature level 15), oldest first.
 *
 *   list = u8 version = 1 | n * (16 B stream id, or zeros for the cluster | u64 first round) */
#ifndef SLUICE_REWIND_LIST_H
#define SLUICE_REWIND_LIST_H

#include "proto/util/cursor.h"
#include "server/state/cluster_map.h"

#define REWIND_LIST_NAME "rewinds"
enum { REWIND_LIST_MAX = 1024 };

/* In both functions, a `stream_id` of NULL stands for the whole cluster. */

/* Returns the last such round up to `max_round`, or 0. */
uint64_t rewind_list_find(const struct cluster_map *map, const uint8_t *stream_id,
                          uint64_t max_round);
/* Adds an entry to `list`, and drops the oldest if it is full. An empty buffer first receives the
 * map's list. */
void rewind_list_add(struct out_buffer *list, const struct cluster_map *map,
                     const uint8_t *stream_id, uint64_t round);

#endif
