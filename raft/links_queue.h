/* links_queue.h: the order in which a link sends records with a payload.
 *
 * They leave in the order of their arrival. Once that queue stands, or holds data for a replica
 * that catches up, the short records of a group that has nothing in it take an express queue. Busy
 * shards and copies that fill a link thus do not hold up the controller, a new leader's first
 * entry, or a shard with few puts. */
#ifndef SLUICE_LINKS_QUEUE_H
#define SLUICE_LINKS_QUEUE_H

#include "raft/links.h"

struct links_peer;

/* Returns true if that payload of the class LIVE would take the express queue. links_send() then
 * accepts it whatever links_has_capacity() returns. */
bool links_may_overtake(const struct links *l, uint32_t node, uint64_t group, uint64_t bytes);

/* For the links themselves. */
void links_queue_push(struct links_peer *p, struct link_send *s);
/* Returns the size at which the next frame takes no more queued records. It is 0 while the
 * connection has that much unsent, because small records cannot overtake those bytes. */
size_t links_queue_frame_limit(const struct links_peer *p);
/* Returns the next record to send, or NULL. */
struct link_send *links_queue_first(const struct links_peer *p);
/* Removes and returns links_queue_first(), which must exist. */
struct link_send *links_queue_pop(struct links_peer *p);

#endif
