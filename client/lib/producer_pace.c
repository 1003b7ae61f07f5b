/* producer_pace.c: a producer's batch sizing and rate limiting. */
#include <stdio.h>

#include "client/lib/producer_impl.h"
#include "client/lib/producer_limits.h"

enum {
    /* target round trip of a batch; it must complete before the node is considered unresponsive */
    BATCH_TARGET_MS = 500,
    PUTS_MAX = 128, /* limit on puts in flight to a busy lane */
    /* longest wait for a busy lane, because the puts in flight may be stuck */
    LANE_WAIT_MAX_MS = 1000,
    WARN_REPEAT_MS = 60000,
    BATCH_CAPACITY_MIN = 205 << 10,
    /* initial record limit of a batch: one second's worth at Kinesis's shard limit */
    RECORDS_MIN = 1000
};

/* Returns `bytes` clamped to the allowed range of batch sizes.
 *
 * Batches and the send window start small, and grow while the network is fast and the shard does
 * not throttle. On a slow network a large batch would time out and be resent forever. On a
 * throttled shard it would lock out other producers until the shard has absorbed it. */
static uint32_t clamp_batch_capacity(const struct sluice_producer *p, uint64_t bytes)
{
    return (uint32_t)min_u64(max_u64(bytes, max_u64(p->options.batch_bytes, BATCH_CAPACITY_MIN)),
                             p->batch_bytes_waiting);
}

void queue_room_begin(struct queue *q)
{
    q->batch_room = clamp_batch_capacity(q->p, 0);
    q->batch_records = RECORDS_MIN;
}

void queue_room_learn(struct queue *q, const struct out_batch *b)
{
    if (b->throttled == 0 && b->count >= q->batch_records / 2) {
        q->batch_records = (uint32_t)min_u64(2 * (uint64_t)q->batch_records, BATCH_RECORDS_MAX);
    }
    uint64_t payload = b->cost - (uint64_t)b->count * RECORD_COST;
    uint64_t ms = (env_now_ns(q->p->client->env) - b->request.started_ns) / 1000000u;
    if (payload >= q->batch_room / 2) { /* smaller batches are poor throughput samples */
        uint64_t capacity = payload * BATCH_TARGET_MS / max_u64(ms, 1);
        q->batch_room = clamp_batch_capacity(q->p, min_u64(capacity, 2 * (uint64_t)q->batch_room));
    }
}

/* Returns true if the lane is busy and has PUTS_MAX puts in flight. With thousands of shards each
 * batch has only a record or two, yet costs the node as much as a large one. Limiting the puts lets
 * the waiting batches grow. */
static bool lane_is_saturated(const struct node *n)
{
    return n->puts.crowded && n->puts.n >= PUTS_MAX;
}

bool queue_turn(struct queue *q)
{
    uint64_t waits_ns = env_now_ns(q->p->client->env) - q->open->created_ns;
    if (q->via == NULL || !lane_is_saturated(q->via) || waits_ns >= LANE_WAIT_MAX_MS * 1000000ull) {
        return true;
    }
    if (!q->in_line) {
        q->in_line = true;
        TAILQ_INSERT_TAIL(&q->via->puts.line, q, others_in_line);
    }
    return false;
}

void queue_leave_line(struct queue *q)
{
    if (q->in_line) {
        q->in_line = false;
        TAILQ_REMOVE(&q->via->puts.line, q, others_in_line);
    }
}

void node_next_in_line(struct node *n)
{
    struct queue *q;
    while (!lane_is_saturated(n) && (q = TAILQ_FIRST(&n->puts.line)) != NULL) {
        queue_leave_line(q);
        queue_pump(q);
    }
}

/* Applies the producer's own per-shard rate limit (rate_percent). Returns the milliseconds to wait,
 * or 0 if the batch may be sent now, in which case it is charged to the limit. */
uint64_t queue_pace_ms(struct queue *q, struct out_batch *b)
{
    enum { SHARD_BYTES = 1 << 20, SHARD_RECORDS = 1000 };
    const uint64_t second = 1000000000u, percent = q->p->options.rate_percent;
    if (percent == 0) {
        return 0;
    }
    uint64_t now = env_now_ns(q->p->client->env), paced_until = max_u64(q->paced_ns, now);
    if (paced_until - now > second) {
        b->code = SLUICE_E_THROTTLED; /* reported if the batch times out while waiting */
        return (paced_until - now - second) / 1000000u + 1;
    }
    uint64_t payload = b->cost - (uint64_t)b->count * RECORD_COST;
    uint64_t bytes = payload * 100 * second / SHARD_BYTES;
    uint64_t records = b->count * 100 * second / SHARD_RECORDS;
    q->paced_ns = paced_until + max_u64(bytes, records) / percent;
    return 0;
}

const char *producer_get_delay_reason(const struct sluice_producer *p)
{
    return p->limit_code == SLUICE_E_NO_SPACE || p->limit_is_quota ? p->limit_text : NULL;
}

void producer_wait_while_throttled(struct sluice_producer *p, bool (*may_wait)(void *user))
{
    p->may_wait = may_wait;
}

void queue_note_limit(struct queue *q, const struct answer *a)
{
    struct sluice_producer *p = q->p;
    const struct sluice_client_options *o = &p->client->options;
    const uint64_t now = env_now_ns(p->client->env);
    if (a->code == SLUICE_E_THROTTLED && p->may_wait != NULL && p->may_wait(p->options.user)) {
        p->timeouts_from_ns = now;
    }
    if (a->message[0] == '\0') {
        return;
    }
    p->limit_code = a->code;
    p->limit_is_quota = a->over_quota;
    p->limit_reason = a->reason;
    snprintf(p->limit_text, sizeof p->limit_text, "%s", a->message);
    /* Without a timeout, no result would ever report the reason. */
    if (a->code == SLUICE_E_NO_SPACE && p->options.delivery_timeout_ms == UINT64_MAX &&
        o->trouble != NULL && q->node != NULL && now >= p->next_warning_ns) {
        char text[SLUICE_MESSAGE_MAX + 300];
        snprintf(text, sizeof text, "stream %.249s is not accepting records: %s", p->stream->name,
                 p->limit_text);
        p->next_warning_ns = now + WARN_REPEAT_MS * 1000000ull;
        o->trouble(o->user, q->node->address, text);
    }
}
