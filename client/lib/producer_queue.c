/* One shard's queue of a producer.
 *
 * The normal course: pump sends queued batches, up to five at a time to one node; answers complete them from the head.
 *
 * How it fails: whatever goes wrong with a batch, only the head's fate is acted on. A head that may succeed later is sent again
 * with its old number after a pause, alone (probing), and everything behind it follows in order; the node drops what it has
 * already, so the order holds and nothing is doubled. An answer "gap" to a later batch is only the echo of the head's
 * failure. A head that cannot succeed is completed with its error, and what stands behind it goes on in a new epoch. */
#include <stdio.h>
#include <stdlib.h>

#include "client/lib/producer_impl.h"
#include "client/lib/stopped.h"

enum {
    LOAD_MIN_MS = 10,
    LOAD_BASE_MS = 50,
    LOAD_CAP_MS = 1000, /* the node is overloaded */
    SLOW_MS =
        700, /* a head unanswered for so long makes us ask who leads: nodes notice a silent leader after 800 */
    LAST_ANSWER_MS =
        1000, /* how long a late batch's last attempt is waited for: a sure outcome is worth more */
    LONG_TRANSFER_MS = 3000, /* interval of leader lookups while a batch is still being sent */
    WINDOW_MIN = 1 << 20,
    CREDITED_ATTEMPTS = 3,
    GAPS_MAX = 3, /* a head that is told "gap" so often has lost its predecessors there */
    LZ4_TRY_EVERY = 16,
    LZ4_GIVE_UP = 4
};

static void batch_answered(struct request *r, const struct answer *a);
static void queue_timer(struct env_timer *t);

struct queue *queue_new(struct sluice_producer *p, uint32_t shard)
{
    struct queue *q = xcalloc(1, sizeof *q);
    q->p = p;
    q->shard = shard;
    queue_room_begin(q);
    batch_builder_init(&q->builder);
    env_timer_init(p->client->env, &q->timer, queue_timer);
    Sluice__Put m = SLUICE__PUT__INIT;
    m.stream_id = (ProtobufCBinaryData){.len = sizeof p->stream_id, .data = p->stream_id};
    m.shard = shard;
    q->put_packed = message_pack(&m.base, &q->put_packed_len);
    return q;
}

void queue_free(struct queue *q)
{
    sluice_assert(q->head == NULL && q->open == NULL);
    env_timer_close(&q->timer);
    batch_builder_deinit(&q->builder);
    free(q->put_packed);
    free(q);
}

/* ---- the list -------------------------------------------------------------------------------------------------------------- */

void queue_unlink(struct queue *q, struct out_batch *b)
{
    sluice_assert(b->state != BATCH_SENT);
    if (q->unsent == b) {
        q->unsent = b->next;
    }
    *(b->prev != NULL ? &b->prev->next : &q->head) = b->next;
    *(b->next != NULL ? &b->next->prev : &q->tail) = b->prev;
    b->prev = b->next = NULL;
}

/* Closes the open batch and queues it with the next sequence. */
void queue_seal(struct queue *q)
{
    struct sluice_producer *p = q->p;
    struct out_batch *b = q->open;
    q->open = NULL;
    queue_leave_line(q);
    bool try_lz4 = !p->options.no_lz4 &&
                   (q->incompressible < LZ4_GIVE_UP || q->incompressible % LZ4_TRY_EVERY == 0);
    const struct batch_identity id = {.stream_id = p->stream_id,
                                      .shard = q->shard,
                                      .producer_id = p->options.not_idempotent ? NULL : p->id,
                                      .producer_epoch = p->options.not_idempotent ? 0 : q->epoch,
                                      .producer_sequence =
                                          p->options.not_idempotent ? 0 : q->next_sequence};
    void *data;
    size_t len, raw = q->builder.len + q->builder.extras_len;
    bool zstd = p->stream->allows_zstd && (p->options.zstd || p->stream->wants_zstd);
    enum batch_codec codec = !try_lz4 ? BATCH_PLAIN : zstd ? BATCH_ZSTD : BATCH_LZ4;
    int code = batch_builder_finish_codec(&q->builder, &id, codec, &data, &len);
    if (code != 0) {
        batch_builder_reset(&q->builder);
        producer_complete(q, b, code, SLUICE_REJECTED, "out of memory while building the batch");
        return;
    }
    q->incompressible = len < raw ? 0 : q->incompressible + 1;
    b->blob = blob_new(data, len);
    b->sequence = q->next_sequence++;
    b->state = BATCH_QUEUED;
    p->stats.batches++;
    b->next = NULL;
    b->prev = q->tail;
    *(q->tail != NULL ? &q->tail->next : &q->head) = b;
    q->tail = b;
    if (q->unsent == NULL) {
        q->unsent = b;
    }
}

static void queue_unsend(struct queue *q, struct out_batch *b)
{
    sluice_assert(b->state == BATCH_SENT && q->n_sent > 0);
    q->n_sent--;
    q->via->puts.n--;
    q->sent_bytes -= b->blob->len;
}

/* Takes everything that is not done back into the queue. maybe: what is under way may have been carried out. */
void queue_requeue(struct queue *q, bool maybe)
{
    q->unsent = NULL;
    for (struct out_batch *b = q->head; b != NULL; b = b->next) {
        if (b->state == BATCH_SENT) {
            b->maybe = b->maybe || (maybe && b->request.written);
            request_cancel(&b->request);
            queue_unsend(q, b);
            b->state = BATCH_QUEUED;
        } else if (b->state == BATCH_FAILED) {
            b->state = BATCH_QUEUED;
        }
        if (b->state == BATCH_QUEUED && q->unsent == NULL) {
            q->unsent = b;
        }
    }
}

/* ---- sending --------------------------------------------------------------------------------------------------------------- */

static void queue_wait(struct queue *q, uint64_t ms)
{
    q->state = QUEUE_WAIT;
    env_timer_start_ms(&q->timer, ms);
}

static void queue_timer(struct env_timer *t)
{
    struct queue *q = container_of(t, struct queue, timer);
    if (q->state == QUEUE_WAIT) {
        q->state = QUEUE_RUN;
        queue_pump(q);
    } else if (q->state == QUEUE_RESOLVE) {
        queue_resolve(q, q->resolved_closed);
    } else if (q->state == QUEUE_RUN) {
        queue_pump(q); /* the linger is over */
    }
}

static bool window_open(const struct queue *q, const struct out_batch *b)
{
    const struct sluice_producer_options *o = &q->p->options;
    if (q->n_sent == 0) {
        return true;
    }
    uint64_t window = min_u64(o->bytes_in_flight,
                              max_u64((uint64_t)q->batch_room * o->batches_in_flight, WINDOW_MIN));
    return !q->probing && !q->moving && q->n_sent < o->batches_in_flight &&
           q->sent_bytes + b->blob->len <= window;
}

static bool batch_send(struct queue *q, struct out_batch *b)
{
    struct sluice_producer *p = q->p;
    if (q->n_sent == 0) {
        const struct shard *s = stream_shard(p->stream, q->shard);
        struct node *n = target_choose(&q->target, p->stream, q->shard, false);
        q->at_lane = n == q->node ? q->at_lane : 0;
        q->node = n;
        q->via = n != NULL ? node_via(n, q->at_lane) : NULL;
        q->moving = false;
        q->term = s != NULL ? s->term : 0;
    }
    b->request = (struct request){.kind = FRAME_PUT,
                                  .packed = q->put_packed,
                                  .packed_len = q->put_packed_len,
                                  .prefix = p->prefix,
                                  .payload = b->blob,
                                  .timeout_ms = p->client->options.request_timeout_ms,
                                  .done = batch_answered};
    if (q->via == NULL || request_send(q->via, &b->request) != 0) {
        return false;
    }
    if (b->attempts++ > 0) {
        p->stats.batches_resent++;
        p->client->stats.retries++;
    }
    b->state = BATCH_SENT;
    q->n_sent++;
    q->via->puts.n++;
    q->sent_bytes += b->blob->len;
    return true;
}

/* Is it time to close the open batch although it is not full? */
static bool gathered(struct queue *q)
{
    const struct sluice_producer_options *o = &q->p->options;
    if (!STAILQ_EMPTY(&q->p->flushes) || o->linger_us == 0) {
        return true;
    }
    uint64_t age = env_now_ns(q->p->client->env) - q->open->created_ns,
             linger = (uint64_t)o->linger_us * 1000u;
    if (age >= linger) {
        return true;
    }
    env_timer_start_ns(&q->timer, linger - age);
    return false;
}

void queue_pump(struct queue *q)
{
    while (q->state == QUEUE_RUN) {
        struct out_batch *b = q->unsent;
        if (b == NULL && q->open != NULL && q->n_sent == 0 && gathered(q) && queue_turn(q)) {
            queue_seal(q);
            b = q->unsent;
        }
        if (b == NULL || !window_open(q, b)) {
            return;
        }
        uint64_t pause_ms = queue_pace_ms(q, b);
        if (pause_ms > 0) {
            queue_wait(q, pause_ms);
            return;
        }
        if (!batch_send(q, b)) {
            if (q->n_sent == 0) { /* else their answers tell more */
                queue_wait(q, target_pause_ms(&q->target, q->p->client->env, q->failures++, NULL));
                stream_refresh(q->p->stream);
            }
            return;
        }
        do {
            b = b->next;
        } while (b != NULL && b->state != BATCH_QUEUED);
        q->unsent = b;
    }
}

/* ---- answers --------------------------------------------------------------------------------------------------------------- */

/* Returns the start of the head's delivery timeout, which excludes its attempt up to until_ns. */
static uint64_t timeout_start_ns(const struct queue *q, uint64_t until_ns)
{
    uint64_t start_ns = max_u64(q->head->created_ns, q->timeouts_from_ns);
    uint64_t from_ns = max_u64(q->head->request.started_ns, q->credited_ns);
    return !q->p->total_timeout && until_ns > from_ns ? start_ns + (until_ns - from_ns) : start_ns;
}

/* Excludes the head's attempt from the timeouts of all batches that have waited for it. Few failed
 * attempts are excluded, so that a transfer that always breaks still ends. */
static void credit_transfer(struct queue *q, bool succeeded)
{
    const struct out_batch *b = q->head;
    if (!q->p->total_timeout && (succeeded || b->attempts <= CREDITED_ATTEMPTS)) {
        uint64_t now = env_now_ns(q->p->client->env);
        q->timeouts_from_ns = timeout_start_ns(q, succeeded ? now : b->request.progress_ns);
        q->credited_ns = now;
    }
}

static bool head_is_late(const struct queue *q, uint64_t now)
{
    const struct out_batch *b = q->head;
    uint64_t start_ns = timeout_start_ns(q, b->state == BATCH_SENT ? b->request.progress_ns : 0);
    start_ns = min_u64(max_u64(start_ns, q->p->timeouts_from_ns), now);
    return (now - start_ns) / 1000000u >= q->p->options.delivery_timeout_ms;
}

static void head_again(struct queue *q, const struct answer *a)
{
    struct out_batch *b = q->head;
    struct sluice_producer *p = q->p;
    enum sluice_retry retry = sluice_error_retry(a->code);
    if (head_is_late(q, env_now_ns(p->client->env))) {
        stopped_queue_note_timeout(q, a->code);
        queue_fail_head(q, b->maybe ? SLUICE_E_TIMEOUT : a->code,
                        b->maybe ? SLUICE_UNKNOWN : SLUICE_REJECTED, a->message);
        return;
    }
    if (stopped_queue_fail_again(q, a)) {
        return;
    }
    /* What stands behind a head that surely was not taken was not taken either. */
    queue_requeue(q, b->maybe);
    target_learn(&q->target, p->stream, q->shard, q->node, a);
    q->probing = true;
    queue_room_begin(q);
    unsigned n = q->failures++;
    bool overload =
        a->retry_after_ms == 0 && retry == SLUICE_RETRY_SAME && a->code != SLUICE_E_NOT_READY;
    uint64_t ms = overload ? backoff_ms(p->client->env, n, LOAD_MIN_MS, LOAD_BASE_MS, LOAD_CAP_MS)
                           : target_pause_ms(&q->target, p->client->env, n, a);
    if (ms == 0) {
        q->state = QUEUE_RUN;
        queue_pump(q);
    } else {
        queue_wait(q, ms);
    }
}

/* The head failed with an answer: again, or its end. */
static void head_failed(struct queue *q, const struct answer *a)
{
    struct out_batch *b = q->head;
    struct sluice_producer *p = q->p;
    bool idempotent = !p->options.not_idempotent;
    if (b->maybe && !idempotent) {
        queue_fail_head(q, a->code, SLUICE_UNKNOWN, a->message);
        return;
    }
    switch (a->code) {
    case SLUICE_E_CLOSED:
    case SLUICE_E_WRONG_SHARD:
        queue_requeue(q, b->maybe);
        queue_resolve(q, true);
        return;
    case SLUICE_E_SEQUENCE_GAP:
        if (++q->failures > GAPS_MAX) {
            queue_report_rewind(q); /* the batch before the head was acknowledged */
            queue_requeue(q, b->maybe);
            queue_resolve(q, false);
        } else {
            head_again(q, a);
        }
        return;
    case SLUICE_E_PRODUCER_UNKNOWN:
        queue_requeue(q, b->maybe);
        queue_resolve(q, false);
        return;
    case SLUICE_E_THROTTLED:
    case SLUICE_E_NO_SPACE:
        queue_note_limit(q, a);
        p->stats.throttled += a->code == SLUICE_E_THROTTLED;
        b->throttled += a->code == SLUICE_E_THROTTLED;
        /* One that may have been taken is sent again all the same: only so does it get a sure outcome. */
        if ((a->code == SLUICE_E_THROTTLED ? p->options.no_throttle_wait
                                           : p->options.no_space_wait) &&
            !b->maybe) {
            queue_fail_head(q, a->code, SLUICE_REJECTED, a->message);
            /* What follows most likely meets the limit as well: small batches, one at a time, so that they do not travel in vain. */
            q->probing = true;
            queue_room_begin(q);
        } else {
            head_again(q, a);
        }
        return;
    case SLUICE_E_BUSY: /* a timeout between two attempts still reports a specific reason */
        if (strcmp(a->message, sluice_error_text(a->code)) != 0) {
            queue_note_limit(q, a);
        }
        break;
    case SLUICE_E_NOT_FOUND: /* an old map: the new one tells, or ends the producer */
        head_again(q, a);
        return;
    default:
        break;
    }
    if (sluice_error_retry(a->code) == SLUICE_RETRY_NEVER) {
        bool unknown = b->maybe || sluice_error_outcome(a->code) == SLUICE_UNKNOWN;
        queue_fail_head(q, a->code, unknown ? SLUICE_UNKNOWN : SLUICE_REJECTED,
                        put_error_message(b->blob, a));
        return;
    }
    head_again(q, a);
}

/* Completes what is done at the head. */
void queue_head_step(struct queue *q)
{
    struct sluice_producer *p = q->p;
    while (q->head != NULL && q->head->state == BATCH_DONE && !p->closing && p->error == 0) {
        struct out_batch *b = q->head;
        queue_unlink(q, b);
        producer_complete(q, b, 0, SLUICE_DONE, "");
    }
}

static void batch_done(struct out_batch *b, const struct answer *a)
{
    Sluice__PutReply *reply =
        (Sluice__PutReply *)answer_unpack(&sluice__put_reply__descriptor, a->frame);
    struct queue *q = b->queue;
    if (reply == NULL || reply->count != b->count) {
        if (reply != NULL) {
            sluice__put_reply__free_unpacked(reply, NULL);
        }
        b->state = BATCH_FAILED;
        b->code = SLUICE_E_PROTOCOL;
        b->maybe = true;
        return;
    }
    b->state = BATCH_DONE;
    b->maybe = false;
    b->first_offset = reply->first_offset;
    b->time_ms = reply->time_ms;
    b->shard_created_s = reply->shard_created_s;
    b->duplicate = reply->duplicate;
    if (b == q->head) { /* others may be acknowledged out of order */
        if (b->first_offset < q->acked_offset) {
            queue_report_rewind(q);
        }
        q->acked_offset = b->first_offset + b->count;
    }
    unsigned lane = reply->lane;
    q->via->puts.crowded = reply->crowded;
    sluice__put_reply__free_unpacked(reply, NULL);
    q->p->stats.duplicates += b->duplicate;
    q->at_lane = lane;
    q->moving = q->node != NULL && node_via(q->node, lane) != q->via;
    q->failures = 0;
    q->leaderless_ns = 0;
    q->probing = false;
    queue_room_learn(q, b);
    target_learn(&q->target, q->p->stream, q->shard, q->node, NULL);
}

static void batch_answered(struct request *r, const struct answer *a)
{
    struct out_batch *b = container_of(r, struct out_batch, request);
    struct queue *q = b->queue;
    struct sluice_producer *p = q->p;
    struct node *via = q->via;
    sluice_assert(b->state == BATCH_SENT);
    queue_unsend(q, b);
    if (b == q->head) {
        credit_transfer(q, a->code == 0);
    }
    if (a->code == 0) {
        batch_done(b, a);
    } else {
        b->state = BATCH_FAILED;
        b->code = a->code;
        b->maybe = b->maybe || a->maybe;
    }
    if (b == q->head && b->state == BATCH_FAILED) {
        struct answer text = *a;
        text.code = b->code;
        head_failed(q, &text);
    } else {
        queue_head_step(q);
        if (!p->closing && p->error == 0 && q->head != NULL && q->head->state == BATCH_FAILED) {
            /* Its answer came before its predecessor's. */
            struct answer old = {
                .code = q->head->code, .message = "", .hint = "", .leader_address = ""};
            head_failed(q, &old);
        }
    }
    if (!p->closing && p->error == 0) {
        node_next_in_line(via);
    }
    if (!p->closing && p->error == 0) {
        queue_pump(q);
    }
}

/* ---- giving up ------------------------------------------------------------------------------------------------------------- */

void queue_fail_head(struct queue *q, int code, enum sluice_outcome outcome, const char *message)
{
    struct sluice_producer *p = q->p;
    if (p->options.stop_at_failure && q->open != NULL) {
        queue_seal(q);
    }
    queue_requeue(q, outcome == SLUICE_UNKNOWN);
    q->state = QUEUE_FAILING;
    env_timer_stop(&q->timer);
    /* If the head may have been carried out, so may those behind it that were sent. */
    bool doubtful = outcome == SLUICE_UNKNOWN && !p->options.not_idempotent, first = true;
    do {
        struct out_batch *b = q->head;
        queue_unlink(q, b);
        if (b->state == BATCH_DONE) {
            producer_complete(q, b, 0, SLUICE_DONE, "");
        } else {
            producer_complete(q, b, code,
                              first || (doubtful && b->maybe) ? outcome : SLUICE_REJECTED, message);
        }
        first = false;
        if (p->closing || p->error != 0) {
            return;
        }
    } while (q->head != NULL && (p->options.stop_at_failure ||
                                 (doubtful && (q->head->maybe || q->head->state == BATCH_DONE))));
    /* What is left was never sent, or stood behind a head that surely was not taken: then the node refused it as a gap. */
    for (struct out_batch *b = q->head; b != NULL; b = b->next) {
        b->maybe = false;
    }
    queue_new_epoch(q);
    q->failures = 0;
    q->state = QUEUE_RUN; /* the caller pumps */
}

void queue_check(struct queue *q, uint64_t now)
{
    struct sluice_producer *p = q->p;
    if (stopped_queue_fail(q)) {
        return;
    }
    bool failed = false, stopped = false;
    while (q->head != NULL && (stopped || head_is_late(q, now))) {
        struct out_batch *b = q->head;
        if (b->state == BATCH_SENT && !b->maybe &&
            now - b->request.started_ns < (uint64_t)LAST_ANSWER_MS * 1000000u) {
            break; /* its answer will tell for sure */
        }
        if (q->state ==
            QUEUE_CLOSED) { /* resolved: nothing of it is in doubt, and no number will be used again */
            queue_unlink(q, b);
            producer_complete(q, b, SLUICE_E_CLOSED, SLUICE_REJECTED,
                              "the shard is closed, and the lookup of its child shards timed out");
            stopped = p->options.stop_at_failure;
            if (p->closing || p->error != 0) {
                return;
            }
            continue;
        }
        bool unknown = b->maybe || (b->state == BATCH_SENT && b->request.written);
        int code = unknown ? SLUICE_E_TIMEOUT : b->code != 0 ? b->code : SLUICE_E_NO_CONNECTION;
        char why[SLUICE_MESSAGE_MAX] = "delivery timed out; ";
        const size_t at = strlen(why);
        if (code == p->limit_code) {
            snprintf(why + at, sizeof why - at, "%.*s", (int)(sizeof why - at - 1), p->limit_text);
        } else {
            nodes_out_of_reach(p->client, why + at, sizeof why - at);
        }
        stopped_queue_note_timeout(q, code);
        queue_fail_head(q, code, unknown ? SLUICE_UNKNOWN : SLUICE_REJECTED,
                        why[strlen(why) - 1] == ' ' ? "delivery timed out" : why);
        if (p->closing || p->error != 0) {
            return;
        }
        failed = true;
    }
    if (failed ||
        q->in_line) { /* not before: what is too late itself shall not be sent once more */
        queue_pump(q);
    }
    struct out_batch *b = q->head;
    if (b == NULL || b->state != BATCH_SENT || p->options.not_idempotent) {
        return;
    }
    /* Sent and nothing heard: has the shard another leader by now? Sending again there is harmless. The batch may have gone to an old leader although the map
     * named the new one, which was not ready; so a map that was asked for after the sending counts too. */
    const struct shard *s = stream_shard(p->stream, q->shard);
    struct node *leader = s != NULL ? node_by_id(p->client, s->leader) : NULL;
    bool newer = s != NULL && (s->term > q->term || p->stream->map_ns > b->request.started_ns);
    if (leader != NULL && leader != q->node && newer &&
        now - b->request.started_ns >= (uint64_t)SLOW_MS / 2 * 1000000u) {
        credit_transfer(q, false);
        queue_requeue(q, true);
        q->target = (struct target){.hint = leader};
        q->probing = true;
        queue_pump(q);
    } else if (now - b->request.progress_ns >= (uint64_t)SLOW_MS * 1000000u) {
        stream_refresh(p->stream);
    } else if (now >= max_u64(b->request.started_ns, p->stream->refreshed_ns) +
                          (uint64_t)LONG_TRANSFER_MS * 1000000u) {
        p->stream->needs_leaders = true;
        stream_refresh(p->stream);
    }
}
