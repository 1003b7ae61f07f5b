/* links_queue.h: the order in which a link sends records with a payload.
 *
 * They leave in the order of their arrival. Once that queue stands, or holds data for a replica
 * that catches up, the short records of a group that has nothing in it take an express queue. Busy
 * shards and copies that fill a link thus do not hold up the controller, a new leader's first
 * entry, or a shard with few puts. A copy keeps its turn only while the node's budget allows it to
 * be sent (links_copies.h). */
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
/* Adds a record that has left the queue of copies to the ordinary queue. */
void links_queue_append(struct links_peer *p, struct link_send *s);
/* Returns the record to send next, or NULL if none may be sent now. Sets *max_bytes to the size of
 * the piece that may be sent. */
struct link_send *links_queue_next(struct links_peer *p, size_t *max_bytes);
/* Returns the first record of any queue, or NULL if all are empty. */
struct link_send *links_queue_first(const struct links_peer *p);
/* Removes and returns a record that is the first in its queue. */
struct link_send *links_queue_remove(struct links_peer *p, struct link_send *s);
/* Returns true if a copy is partly sent on the channel. */
bool links_queue_copy_uses(const struct links_peer *p, enum link_channel channel);
/* Returns the channel for the chunks of a record that links_queue_next() has returned. */
enum link_channel links_queue_channel(struct links_peer *p, const struct link_send *s);

#endif
