/* shard_items.h: access to the items of an application's group, for server/application and for
 * requests. Used on the shard's lane.
 *
 * Reads see what this replica has applied, so not writes in flight. Only a `ready` leader (shard.h)
 * has everything that was acknowledged, and only group_fresh_read() proves that it is still the
 * leader. Writes are applied in the order in which they are proposed. */
#ifndef SLUICE_SHARD_ITEMS_H
#define SLUICE_SHARD_ITEMS_H

#include "raft/group.h"
#include "server/shard/items.h"

struct map_stream;
struct shard;

/* Returns the shard's stream in the lane's map if it holds Kafka consumer groups or transactional
 * ids, or else NULL. Only their coordinator may use its items. */
const struct map_stream *shard_kafka_groups_stream(const struct shard *s);
#define KAFKA_GROUPS_REFUSAL "this application is a Kafka coordinator: only nodes can use it"

/* Looks up an item, like items_get(). *out is valid until the caller returns to the loop. Returns
 * false if it does not exist. */
bool shard_item(const struct shard *s, const void *key, size_t key_len, struct item *out);
/* Decrypts the item's value if it is sealed. The value then points to *opened, which the caller
 * frees; otherwise *opened is NULL. Returns 0, or SLUICE_E_CORRUPT or a code of keyring_usable()
 * with *err set and the item unchanged. */
int shard_item_open(const struct shard *s, struct item *it, void **opened, const char **err);
/* Finds the first item whose key has the prefix and sorts after `after` (after_len 0: from the
 * start). Returns false if there is none. */
bool shard_items_next(const struct shard *s, const void *prefix, size_t prefix_len,
                      const void *after, size_t after_len, struct item *out);

/* An application whose only item has this key is about to be deleted, and accepts no writes. */
#define SHARD_ITEMS_RETIRED_KEY "a/retired"
bool shard_items_retired(const struct shard *s);

struct items_proposal;
/* Completion callback of shard_items_write(). `status` is one of:
 * - 0: committed, and applied on this replica.
 * - SLUICE_E_CONFLICT: an expected version did not match; nothing was written.
 * - SLUICE_E_LIMIT: the items would exceed ITEMS_BYTES_MAX; nothing was written.
 * - SLUICE_E_UNKNOWN_OUTCOME: leadership was lost; the versions later show whether it was
 *   applied. */
typedef void (*items_proposal_done)(struct items_proposal *p, int status);
/* A write in flight. The caller embeds it and keeps it until `done` has run. */
struct items_proposal {
    items_proposal_done done;
    struct shard *shard;
    struct group_propose propose; /* this and the following fields are private */
    STAILQ_ENTRY(items_proposal) next;
    int outcome;
};
/* Proposes the writes as one atomic entry. They are copied, and `writes` is sorted by key in place.
 * Returns 0 if `done` will run later. Otherwise nothing happened and `done` never runs:
 * SLUICE_E_INVALID (with a static message in *err), _NOT_LEADER, _NOT_READY, _BUSY (too much in
 * flight; retry after a completion), _NO_SPACE, _MEMORY, or a code of keyring_usable(). */
int shard_items_write(struct shard *s, struct items_proposal *p, struct item_write *writes,
                      size_t n, const char **err, items_proposal_done done);

/* Callbacks of a service that runs on top of a shard, such as an application's leases. The service
 * embeds this struct and sets shard.above. */
struct shard_above {
    /* Called when the term, the leader or shard.ready changes, and when the replica begins to
     * close. */
    void (*role)(struct shard_above *a);
    /* The last call, once no proposal or fresh read is pending. It should free the enclosing
     * object. */
    void (*closed)(struct shard_above *a);
};

#endif
