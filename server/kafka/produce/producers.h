/* What a lane remembers about each producer, per connection and partition, so that a failed batch
 * causes neither a sequence error nor reordering in the batches after it (K4). No I/O. */
#ifndef SLUICE_KAFKA_PRODUCERS_H
#define SLUICE_KAFKA_PRODUCERS_H

#include "proto/list.h"
#include "proto/util/fair_pool.h"
#include "server/kafka/produce/record_batch.h"

enum { KAFKA_PRODUCER_MEMORY_MS = 30000, KAFKA_PRODUCERS_MAX = 1 << 17 };

struct kafka_producer {
    uint64_t key, used_ms;
    TAILQ_ENTRY(kafka_producer) by_use, of_user;
    struct kafka_producer_user *user;
    uint32_t epoch;
    uint64_t confirmed_group; /* the shard that stored the last batch; 0 after a failure */
    /* Until retry_until_ms, the client is expected to resend [retry_first, retry_end). */
    uint64_t retry_until_ms;
    uint32_t retry_first, retry_end;
    bool blocks_next;        /* the last batch failed, and its successor must fail too */
    uint32_t next_sequence;  /* of that successor */
    uint32_t forwarded;      /* batches in a row that went to another node */
    uint32_t partitions;     /* of the topic, at the first batch or the last refusal for growth */
    bool has_failed;         /* since the last stored batch */
    uint32_t first_sequence; /* of the first batch that failed since then */
    bool may_resume;         /* no lower sequence has followed that batch */
};

struct kafka_producers {
    struct id_table by_key;
    TAILQ_HEAD(, kafka_producer) by_use; /* least recently used first */
    struct id_table users; /* struct kafka_producer_user, by the address of its share */
    struct fair_pool pool;
};

void kafka_producers_init(struct kafka_producers *all, struct fair_pools *pools);
void kafka_producers_deinit(struct kafka_producers *all);
/* Finds or adds a producer, and forgets old ones. The key is not 0. The result is valid until the
 * next call. A user who has used up their share loses their own least recently used producer. */
struct kafka_producer *kafka_producers_get(struct kafka_producers *all, const struct tenant *tenant,
                                           uint64_t key, uint64_t now_ms);

/* Forgets the outcomes of the previous epoch's batches. */
void kafka_producer_start_epoch(struct kafka_producer *p, uint32_t epoch);
/* Returns true if the batch directly follows one that failed. It must not be sent, because a shard
 * that has forgotten producers would accept it as the producer's first. */
bool kafka_producer_is_blocked(const struct kafka_producer *p, const struct kafka_record_batch *b);
/* Returns true if the batch is a retry of the first one that failed. Clients retry in
 * order, so no earlier batch is pending, and a shard may accept it from an unknown producer. */
bool kafka_producer_resumes(const struct kafka_producer *p, const struct kafka_record_batch *b);
/* Records that a shard has stored the batch. Outcomes must be recorded in the order of arrival. */
void kafka_producer_stored(struct kafka_producer *p, const struct kafka_record_batch *b,
                           uint64_t group);
/* Records that the batch failed with a KAFKA_E_ code. Returns the code for the client. */
int16_t kafka_producer_failed(struct kafka_producer *p, const struct kafka_record_batch *b,
                              int16_t error, uint64_t now_ms);

#endif
