/* tombstone_target.h: where a key's delete records must be written. Producers choose partitions in
 * different ways, and a delete record has no effect in another partition than that of the key's
 * records. Pure. */
#ifndef SLUICE_COMMON_TOMBSTONE_TARGET_H
#define SLUICE_COMMON_TOMBSTONE_TARGET_H

#include "client/sluice.h"
#include "proto/batch_extras.h"
#include "proto/util/arena.h"
#include "proto/util/json_scan.h"

/* A stored key, and the open shard that gets its delete record. */
struct tombstone_target {
    struct tombstone_target *next;
    struct text_span key, kafka_key;
    const Sluice__ShardInfo *shard;
    struct hash128 hash;
    bool is_hashed; /* the hash of its key leads to the shard */
};

/* A stored record with the key that is to be deleted. */
struct tombstone_match {
    uint32_t shard; /* which the stream's description must have */
    const struct batch_record *record;
    const struct batch_extras *extras; /* may be NULL */
};

/* Returns false if a search cannot change how a key, which has no escapes, is deleted. */
bool tombstone_needs_search(const Sluice__StreamInfo *s);
/* Adds the record's target to the list, unless it is there. It is stored in `arena`. */
void tombstone_target_add(struct tombstone_target **list, struct arena *arena,
                          const Sluice__StreamInfo *s, const struct tombstone_match *match);
/* Gives a delete record and its extras the target's key and shard. */
void tombstone_target_apply(const struct tombstone_target *target, struct sluice_record *r,
                            struct batch_extras *x);

bool shard_info_has_hash(const Sluice__ShardInfo *shard, const struct hash128 *hash);

#endif
