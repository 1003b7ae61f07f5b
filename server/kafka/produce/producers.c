/* See producers.h. */
#include "server/kafka/produce/producers.h"

#include "server/kafka/protocol/errors.h"

struct kafka_producer_user {
    struct fair_share *share;
    TAILQ_HEAD(, kafka_producer) by_use; /* least recently used first; never empty */
};

void kafka_producers_init(struct kafka_producers *all, struct fair_pools *pools)
{
    *all = (struct kafka_producers){0};
    TAILQ_INIT(&all->by_use);
    fair_pool_init(&all->pool, pools, "kafka_producers", KAFKA_PRODUCERS_MAX);
}

static uint64_t user_key(const struct fair_share *share)
{
    return (uintptr_t)share + 1;
}

static void forget_producer(struct kafka_producers *all, struct kafka_producer *p)
{
    TAILQ_REMOVE(&all->by_use, p, by_use);
    TAILQ_REMOVE(&p->user->by_use, p, of_user);
    fair_pool_release(&all->pool, p->user->share, 1);
    if (TAILQ_EMPTY(&p->user->by_use)) {
        free(id_table_take(&all->users, user_key(p->user->share)));
    }
    id_table_take(&all->by_key, p->key);
    free(p);
}

static void forget_old_producers(struct kafka_producers *all, uint64_t now_ms)
{
    struct kafka_producer *p, *next;
    TAILQ_FOREACH_SAFE(p, &all->by_use, by_use, next)
    {
        if (now_ms - p->used_ms < KAFKA_PRODUCER_MEMORY_MS) {
            break;
        }
        forget_producer(all, p);
    }
}

void kafka_producers_deinit(struct kafka_producers *all)
{
    forget_old_producers(all, UINT64_MAX);
    id_table_deinit(&all->by_key);
    id_table_deinit(&all->users);
    fair_pool_deinit(&all->pool);
}

static struct kafka_producer *add_producer(struct kafka_producers *all, const struct tenant *tenant,
                                           uint64_t key)
{
    struct fair_share *share = fair_pool_take(&all->pool, tenant, 1);
    struct kafka_producer_user *user = id_table_get(&all->users, user_key(share));
    if (user == NULL) {
        user = xmalloc(sizeof *user);
        user->share = share;
        TAILQ_INIT(&user->by_use);
        id_table_put(&all->users, user_key(share), user);
    }
    struct kafka_producer *p = xcalloc(1, sizeof *p);
    p->key = key;
    p->user = user;
    id_table_put(&all->by_key, key, p);
    TAILQ_INSERT_TAIL(&all->by_use, p, by_use);
    TAILQ_INSERT_TAIL(&user->by_use, p, of_user);
    while (TAILQ_FIRST(&user->by_use) != p && !fair_pool_admits(&all->pool, tenant, 1)) {
        all->pool.refusals++;
        // NOLINTNEXTLINE(clang-analyzer-unix.Malloc): forget_producer() unlinks what it frees
        forget_producer(all, TAILQ_FIRST(&user->by_use));
    }
    return p;
}

struct kafka_producer *kafka_producers_get(struct kafka_producers *all, const struct tenant *tenant,
                                           uint64_t key, uint64_t now_ms)
{
    forget_old_producers(all, now_ms);
    struct kafka_producer *p = id_table_get(&all->by_key, key);
    if (p == NULL) {
        p = add_producer(all, tenant, key);
    } else if (TAILQ_NEXT(p, by_use) != NULL) {
        TAILQ_REMOVE(&all->by_use, p, by_use);
        TAILQ_INSERT_TAIL(&all->by_use, p, by_use);
        TAILQ_REMOVE(&p->user->by_use, p, of_user);
        TAILQ_INSERT_TAIL(&p->user->by_use, p, of_user);
    }
    p->used_ms = now_ms;
    return p;
}

void kafka_producer_start_epoch(struct kafka_producer *p, uint32_t epoch)
{
    p->epoch = epoch;
    p->confirmed_group = p->retry_until_ms = 0;
    p->blocks_next = p->has_failed = p->may_resume = false;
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
           error == KAFKA_E_UNKNOWN_TOPIC_OR_PARTITION || error == KAFKA_E_NOT_ENOUGH_REPLICAS;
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
