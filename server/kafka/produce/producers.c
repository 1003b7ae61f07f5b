/* See producers.h. */
#include "server/kafka/produce/producers.h"

#include "server/kafka/protocol/errors.h"

void kafka_producers_init(struct kafka_producers *all)
{
    all->by_key = (struct id_table){0};
    TAILQ_INIT(&all->by_use);
}

void kafka_producers_deinit(struct kafka_producers *all)
{
    struct kafka_producer *p, *next;
    TAILQ_FOREACH_SAFE(p, &all->by_use, by_use, next)
    {
        free(p);
    }
    id_table_deinit(&all->by_key);
}

static void forget_old_producers(struct kafka_producers *all, uint64_t now_ms)
{
    struct kafka_producer *p, *next;
    TAILQ_FOREACH_SAFE(p, &all->by_use, by_use, next)
    {
        if (all->by_key.n < KAFKA_PRODUCERS_MAX && now_ms - p->used_ms < KAFKA_PRODUCER_MEMORY_MS) {
            break;
        }
        TAILQ_REMOVE(&all->by_use, p, by_use);
        id_table_take(&all->by_key, p->key);
        free(p);
    }
}

struct kafka_producer *kafka_producers_get(struct kafka_producers *all, uint64_t key,
                                           uint64_t now_ms)
{
    forget_old_producers(all, now_ms);
    struct kafka_producer *p = id_table_get(&all->by_key, key);
    if (p != NULL) {
        TAILQ_REMOVE(&all->by_use, p, by_use);
    } else {
        p = xcalloc(1, sizeof *p);
        p->key = key;
        id_table_put(&all->by_key, key, p);
    }
    p->used_ms = now_ms;
    TAILQ_INSERT_TAIL(&all->by_use, p, by_use);
    return p;
}

static uint32_t end_sequence(const struct kafka_record_batch *b)
{
    return (b->sequence + b->count) & BATCH_KAFKA_SEQUENCE_MAX;
}

/* Compares sequences, which wrap at 2^31. */
static bool is_after(uint32_t a, uint32_t b)
{
    return a != b && ((a - b) & BATCH_KAFKA_SEQUENCE_MAX) <= BATCH_KAFKA_SEQUENCE_MAX / 2;
}

/* Returns true if clients resend a batch with the same sequence after this error. */
static bool is_retriable(int16_t error)
{
    return error == KAFKA_E_NOT_LEADER_OR_FOLLOWER || error == KAFKA_E_REQUEST_TIMED_OUT ||
           error == KAFKA_E_KAFKA_STORAGE_ERROR || error == KAFKA_E_CORRUPT_MESSAGE ||
           error == KAFKA_E_UNKNOWN_TOPIC_OR_PARTITION;
}

bool kafka_producer_is_blocked(const struct kafka_producer *p, const struct kafka_record_batch *b)
{
    return p->blocks_next && b->sequence == p->next_sequence;
}

bool kafka_producer_resumes(const struct kafka_producer *p, const struct kafka_record_batch *b)
{
    return p->may_resume && b->sequence == p->first_sequence;
}

void kafka_producer_stored(struct kafka_producer *p, const struct kafka_record_batch *b,
                           uint64_t group)
{
    p->has_failed = p->may_resume = false;
    p->confirmed_group = group;
    p->blocks_next = false;
    p->retry_first = end_sequence(b);
    if (!is_after(p->retry_end, p->retry_first)) {
        p->retry_until_ms = 0;
    }
}

static void expect_retry(struct kafka_producer *p, const struct kafka_record_batch *b,
                         uint64_t now_ms)
{
    if (now_ms >= p->retry_until_ms) {
        p->retry_first = p->retry_end = b->sequence;
    }
    if (!is_after(b->sequence, p->retry_first)) {
        p->retry_first = b->sequence;
        p->retry_until_ms = now_ms + KAFKA_PRODUCER_MEMORY_MS;
    }
    if (is_after(end_sequence(b), p->retry_end)) {
        p->retry_end = end_sequence(b);
    }
}

/* A gap at a new shard may mean that the topic was recreated, so the client gets one retry. */
static int16_t offer_resumption(struct kafka_producer *p, const struct kafka_record_batch *b,
                                int16_t error, bool was_confirmed)
{
    if (p->has_failed) {
        p->may_resume &= !is_after(p->first_sequence, b->sequence);
        return error;
    }
    p->has_failed = p->may_resume = true;
    p->first_sequence = b->sequence;
    if (error == KAFKA_E_OUT_OF_ORDER_SEQUENCE_NUMBER && !was_confirmed) {
        return KAFKA_E_NOT_LEADER_OR_FOLLOWER;
    }
    return error;
}

int16_t kafka_producer_failed(struct kafka_producer *p, const struct kafka_record_batch *b,
                              int16_t error, uint64_t now_ms)
{
    bool was_confirmed = p->confirmed_group != 0;
    p->confirmed_group = 0;
    if (b->producer_id < 0) {
        return error;
    }
    if (error == KAFKA_E_OUT_OF_ORDER_SEQUENCE_NUMBER && now_ms < p->retry_until_ms &&
        is_after(b->sequence, p->retry_first)) {
        error = KAFKA_E_NOT_LEADER_OR_FOLLOWER;
    }
    error = offer_resumption(p, b, error, was_confirmed);
    if (is_retriable(error)) {
        expect_retry(p, b, now_ms);
    }
    /* Java's client splits a batch that is too large, and resends it with the same sequences. */
    p->blocks_next = is_retriable(error) || (error == KAFKA_E_MESSAGE_TOO_LARGE && !was_confirmed);
    p->next_sequence = end_sequence(b);
    return error;
}
