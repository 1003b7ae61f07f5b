/* stopped.c: see stopped.h. */
#include "client/lib/stopped.h"

#include "client/lib/producer_impl.h"

bool stopped_shard_is_known(const struct stream *s, uint32_t shard)
{
    const struct sluice_client *owner = s->client->owner;
    return owner->is_stopped != NULL && s->has_map &&
           owner->is_stopped(owner->options.user, s->id, shard);
}

bool stopped_shard_ends_retries(const struct stream *s, uint32_t shard, unsigned attempts)
{
    const struct shard *found = stream_shard(s, shard);
    return found != NULL && attempts >= found->n_replicas && stopped_shard_is_known(s, shard);
}

static void fail_first_batch(struct queue *q, const char *message)
{
    const struct out_batch *b = q->head;
    bool unknown = b->maybe || (b->state == BATCH_SENT && b->request.written);
    queue_fail_head(q, unknown ? SLUICE_E_UNKNOWN_OUTCOME : SLUICE_E_NOT_READY,
                    unknown ? SLUICE_UNKNOWN : SLUICE_REJECTED, message);
}

bool stopped_queue_fail(struct queue *q)
{
    const struct sluice_producer *p = q->p;
    if ((q->head == NULL && q->open == NULL) || q->state == QUEUE_CLOSED ||
        !stopped_shard_is_known(p->stream, q->shard)) {
        return false;
    }
    if (q->open != NULL) {
        queue_seal(q);
    }
    while (!p->closing && p->error == 0 && q->head != NULL) {
        fail_first_batch(q, STOPPED_MESSAGE);
    }
    stream_refresh(p->stream); /* a recovery gives the shard's keys to a child */
    return true;
}

void stopped_queue_note_timeout(struct queue *q, int code)
{
    bool leaderless = code == SLUICE_E_NOT_READY || code == SLUICE_E_NOT_LEADER ||
                      code == SLUICE_E_NO_CONNECTION || code == SLUICE_E_TIMEOUT;
    if (leaderless && q->p->client->owner->is_stopped != NULL) {
        q->leaderless_ns = env_now_ns(q->p->client->env);
    }
}

bool stopped_queue_fail_again(struct queue *q, const struct answer *a)
{
    struct sluice_producer *p = q->p;
    uint64_t now = env_now_ns(p->client->env);
    bool leaderless = a->code == SLUICE_E_NOT_READY && a->leader_node == 0;
    /* After a longer pause, the reply may be due to a new and ordinary election. */
    if (!leaderless || q->leaderless_ns == 0 ||
        (now - q->leaderless_ns) / 1000000U >= p->options.delivery_timeout_ms) {
        return false;
    }
    q->leaderless_ns = now;
    target_learn(&q->target, p->stream, q->shard, q->node, a);
    fail_first_batch(q, a->message);
    return true;
}
