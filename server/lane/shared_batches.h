/* Recent batches in decrypted form, so that a shard's readers need not each decrypt them. Pure.
 *
 * A batch is identified by its stored header, which has its position, nonce and checksum. */
#ifndef SLUICE_SHARED_BATCHES_H
#define SLUICE_SHARED_BATCHES_H

#include "proto/batch.h"
#include "proto/list.h"
#include "proto/util/id_table.h"

struct shared_batch {
    TAILQ_ENTRY(shared_batch) by_age;
    uint64_t added_ms;
    size_t references;
    uint8_t stored_header[BATCH_HEADER_SIZE];
    uint8_t data[]; /* has the size of the stored batch; immutable once it is added */
};

struct shared_batches {
    struct id_table by_header;
    TAILQ_HEAD(, shared_batch) by_age;
    uint64_t bytes; /* excludes evicted batches, which count towards their readers' memory */
};

void shared_batches_init(struct shared_batches *s);
/* Returns a new reference, or NULL. */
struct shared_batch *shared_batches_find(struct shared_batches *s, const void *stored);
/* Takes its own reference. */
void shared_batches_add(struct shared_batches *s, struct shared_batch *b, uint64_t now_ms);
/* Evicts the oldest batches until at most `max_bytes` remain, and all that were added before
 * `before_ms`. An empty set holds no memory. */
void shared_batches_evict(struct shared_batches *s, uint64_t max_bytes, uint64_t before_ms);

/* Returns one reference to a batch whose data is still to be filled, or NULL without memory. */
struct shared_batch *shared_batch_create(const void *stored, size_t len);
/* Accepts NULL. */
void shared_batch_release(struct shared_batch *b);

#endif
