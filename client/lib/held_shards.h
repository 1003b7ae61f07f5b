/* Closed shards in which a Kafka transaction is still open. Not installed.
 *
 * A read that ends at the present must not wait indefinitely for such a *held* shard to end, so it
 * reads that like an open shard (undecided.h). A read that continues later stops at the stable
 * offset and omits the shard's descendants for now, so that no key has a hole in its records. */
#ifndef SLUICE_HELD_SHARDS_H
#define SLUICE_HELD_SHARDS_H

#include "client/sluice.h"

#define HELD_SHARD_WARNING \
    "a Kafka transaction is open in a closed shard, so the records of its children are omitted"
#define HELD_BY_ANCESTOR UINT64_MAX

/* Sorts the shards by number, and sets `unstable` of each held one. Runs the client's loop `env`
 * until all closed shards have replied; one that fails does not count as held. */
void held_shards_find(struct sluice_client *c, struct env *env, Sluice__StreamReply *description);
/* Then sets `unstable` of their descendants to HELD_BY_ANCESTOR. Returns true if there are any. */
bool held_shards_omit_descendants(const Sluice__StreamInfo *s);

#endif
