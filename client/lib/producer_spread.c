/* producer_spread.c: distribution AUTO, which sends whole batches to the open shards round-robin.
 *
 * A record is assigned a hash key in its shard's range once, and keeps it on every retry. It is
 * therefore stored only once, and after a split it goes to the child that covers the key. */
#include "client/lib/producer_impl.h"
#include "client/lib/stopped.h"

void sluice_producer_next_shard(struct sluice_producer *p)
{
    p->turn_over = true;
}

/* Returns true if the queue is waiting for a leader or for capacity. Other queues get the records
 * meanwhile. */
static bool queue_is_blocked(const struct queue *q)
{
    return q->state != QUEUE_RUN || (q->probing && q->head != NULL);
}

int producer_turn(struct sluice_producer *p, const struct sluice_record *r,
                  const struct batch_extras *x, struct hash128 *hash)
{
    struct hash128 last;
    const struct sluice_record with_hash = {
        .key_len = r->key_len, .data_len = r->data_len, .hash = &last};
    p->turn %= p->n_queues;
    struct queue *q = p->queues[p->turn];
    if (producer_batch_full(q, &with_hash, x)) {
        queue_seal(q);
        queue_pump(q);
        if (p->error != 0) {
            return p->error;
        }
    }
    if (q->open == NULL || p->turn_over || queue_is_blocked(q)) {
        uint32_t tried = 0;
        do {
            p->turn = (p->turn + 1) % p->n_queues;
        } while (++tried < p->n_queues &&
                 (queue_is_blocked(p->queues[p->turn]) ||
                  stopped_shard_is_known(p->stream, p->queues[p->turn]->shard)));
        p->turn_over = false;
    }
    if (p->turn + 1 < p->n_queues) {
        hash_before(&p->first[p->turn + 1], &last);
    } else {
        memset(&last, 0xff, sizeof last);
    }
    /* The constant is 2^64 divided by the golden ratio. Any run of its multiples is evenly
     * distributed, so the keys cover the shard's range evenly and a split halves the load. */
    p->hash_number += 0x9e3779b97f4a7c15u;
    hash_within(&p->first[p->turn], &last, p->hash_number, hash);
    return 0;
}
