/* map_listeners.h: the addresses that nodes advertise on their named Kafka listeners. The listener
 * DEFAULT is older, and has its address in struct map_node.
 *
 *   list  = u8 n | n * (text name | text security | text host | u16 port)
 *   table = u64 0 | u16 n | n * (u32 node | list), by node; only nodes with listeners
 *
 * A table is immutable and shared by reference. NULL is the empty table. */
#ifndef SLUICE_STATE_MAP_LISTENERS_H
#define SLUICE_STATE_MAP_LISTENERS_H

#include "proto/feature_levels.h"
#include "proto/util/cursor.h"
#include "server/limits.h"

struct map_listener {
    char name[KAFKA_LISTENER_NAME_MAX];
    char security[16]; /* only shown to operators */
    char host[ADDRESS_HOST_MAX];
    uint16_t port;
};

struct map_listener_list {
    struct map_listener items[KAFKA_LISTENERS_MAX];
    unsigned n;
};

void map_listener_list_encode(const struct map_listener_list *list, struct out_buffer *out);
/* Sets c->bad if a field is empty or too long, or if a name is repeated. */
void map_listener_list_decode(struct map_listener_list *list, struct cursor *c);
bool map_listener_list_equal(const struct map_listener_list *a, const struct map_listener_list *b);
/* Returns NULL if the list has no listener of that name. */
const struct map_listener *map_listener_list_find(const struct map_listener_list *list,
                                                  const char *name);

struct map_listeners;

struct map_listeners *map_listeners_ref(struct map_listeners *table);
void map_listeners_unref(struct map_listeners *table);
/* Returns the node's list, which may be empty. It lives as long as the table. */
const struct map_listener_list *map_listeners_of(const struct map_listeners *table, uint32_t node);
/* Replaces *table by one in which the node has this list. At most NODES_MAX nodes may have one. */
void map_listeners_replace(struct map_listeners **table, uint32_t node,
                           const struct map_listener_list *list);

/* Appends nothing for the empty table. */
void map_listeners_encode(const struct map_listeners *table, struct out_buffer *out);
/* Reads nothing and returns NULL unless a table comes next. Its leading zero distinguishes it from
 * the cluster's settings, which follow it in a snapshot and begin with their version. */
struct map_listeners *map_listeners_decode(struct cursor *c);

#endif
