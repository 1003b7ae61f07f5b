/* Keys: requests about KMS keys, and the leader's management of roots and key expiry. */
#ifndef SLUICE_CONTROL_KEYS_H
#define SLUICE_CONTROL_KEYS_H

#include "server/control/controller_impl.h"

/* Handles a change of a key, on the leader. */
void lead_keys(struct call *call);
/* Changes the key that encrypts a stream, on the leader. */
void lead_encryption(struct call *call, const Sluice__StreamUpdate *m, const struct map_stream *s);
/* Replies from this node's map. */
void read_keys(struct call *call);
/* Returns true if this node's map has the key that a read names. */
bool keys_known(const struct call *call);

/* Returns 0 if the cluster has its own key, NOT_READY while that is being created, or
 * KEY_UNAVAILABLE and *err if it cannot be created. */
int controller_keys_missing(struct controller *c, const char **err);
/* Proposes the next entry that the key state needs, if any. */
void controller_keys_step(struct controller *c);
/* Completes a change of the stream's key once all live nodes have the new map. */
void reconcile_stream_key(struct controller *c, const struct cluster_map *map,
                          const struct map_stream *s);

#endif
