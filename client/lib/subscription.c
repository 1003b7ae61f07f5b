/* A subscription: a shard's records, pushed by its leader.
 *
 *   MAP -> CONSUMER (asks which number has the name) -> POSITION -> SUBSCRIBE -> PUSHED, again and again -> ENDED
 *
 * Whatever goes wrong on the way to the leader or at it leads back to SUBSCRIBE, at exactly the offset that comes next: every push has to continue there, so nothing is
 * skipped and nothing delivered twice. It then says `resumed`, under the same random id: the place that it had is its own, unless a newer subscriber has taken it.
 * A leader that is silent is noticed by its connection (pings), one that no longer pushes by its missing heartbeats. */
#include <stdio.h>
#include <stdlib.h>

#include "client/lib/client_impl.h"
#include "client/lib/limit_warning.h"
#include "client/lib/zone.h"

enum {
    CREDIT_DEFAULT = 1 << 20, HEARTBEAT_DEFAULT_MS = 5000,
    DAMAGE_MAX = 8,     /* pushes with damage in a row */
    MAP_TRIES = 200,    /* maps without the shard, each is another node's or 50 ms newer */
    NOT_FOUND_TRIES = 8 /* nodes that do not know the stream, the shard or the consumer: their maps may be old */
};

enum subscription_state { SUBSCRIPTION_MAP, SUBSCRIPTION_CONSUMER, SUBSCRIPTION_POSITION, SUBSCRIPTION_SUBSCRIBE, SUBSCRIPTION_ENDED };

struct sluice_subscription {
    struct sluice_client *client;
    struct blob *prefix; /* of its requests (delegated.h); may be NULL */
    struct sluice_subscription_options options;
    char *consumer, *sequence;
    uint64_t consumer_id, map_version;
    struct stream *stream;
    struct stream_watch watch;
    uint32_t shard;
    uint8_t stream_id[16], subscriber[16];
    struct sluice_position position;
    enum subscription_state state;
    struct target target;
    struct node *node;
    struct request request;
    uint8_t *packed;
    unsigned failures, damaged, map_tries, not_found;
    uint64_t next_offset, began_ns, shard_created_s; /* began_ns: of the first attempt that was or may have been taken */
    uint64_t previous_ms;    /* Subscribe.previous_ms for next_offset */
    unsigned rewinds;        /* of the stream, when the shard was found in its map */
    uint64_t end_offset;     /* of the shard, as the leader told last */
    uint64_t unread;         /* bytes delivered and not given back */
    uint64_t to_tell;        /* given back, and the leader does not know it */
    uint64_t debt;           /* so much of what is given back was never the leader's: a subscription begins with one byte of credit at least */
    uint64_t good_ns;        /* last success, by client_now_ns() */
    uint64_t damage_ns;      /* since when the leader has told nothing but that its copy is damaged; 0: it has not */
    bool waiting;            /* the timer runs */
    bool subscribed;         /* the leader took it; it may still be so if the way to it broke */
    bool perhaps;            /* a former attempt may have been taken */
    bool positioned;         /* next_offset is known */
    bool started, pushed_any, asking, closing;
    struct env_timer timer;
    struct env_task task;
    /* With a follower in the client's zone, `request` is only the claim (Subscribe.part). */
    struct node *feed_node;
    struct request feed;
    uint8_t *feed_packed;
    bool skips_zone; /* until the leader has pushed */
};

static void step(struct sluice_subscription *s);
static void answered(struct request *q, const struct answer *a);

/* ---- ending ---------------------------------------------------------------------------------------------------------------- */

/* The leader need not push any more. */
static void leave(struct sluice_subscription *s)
{
    Sluice__Credit m = SLUICE__CREDIT__INIT;
    m.end = true;
    request_note(&s->feed, FRAME_CREDIT, &m.base);
    request_cancel(&s->feed);
    if (request_active(&s->request) && s->request.kind == FRAME_SUBSCRIBE) {
        s->perhaps = s->perhaps || s->request.written;
        request_note(&s->request, FRAME_CREDIT, &m.base);
    }
    request_cancel(&s->request);
    s->subscribed = false;
}

static void end(struct sluice_subscription *s, int code, const char *message, const Sluice__Push *last)
{
    if (s->state == SUBSCRIPTION_ENDED) {
        return;
    }
    s->state = SUBSCRIPTION_ENDED;
    char text[256];
    snprintf(text, sizeof text, "%s", message);
    leave(s);
    env_timer_stop(&s->timer);
    const struct sluice_read_end e = {.code = code, .message = text, .closed = last != NULL, .next_offset = s->next_offset,
                                      .children = last != NULL ? last->children : NULL, .n_children = last != NULL ? last->n_children : 0};
    s->options.ended(s, &e, s->options.user);
}

static void run_task(struct env_task *t)
{
    struct sluice_subscription *s = container_of(t, struct sluice_subscription, task);
    if (!s->closing) {
        step(s);
    } else if (!s->asking) { /* else when that came back */
        free(s->consumer);
        free(s->sequence);
        free(s->feed_packed);
        free(s->packed);
        blob_release(s->prefix);
        free(s);
    }
}

void sluice_subscription_close(struct sluice_subscription *s)
{
    sluice_assert(!s->closing);
    s->closing = true;
    s->state = SUBSCRIPTION_ENDED;
    leave(s);
    env_timer_close(&s->timer);
    stream_watch_remove(&s->watch);
    stream_put(s->stream);
    env_defer(s->client->env, &s->task, run_task); /* the caller may be inside a callback of it */
}

/* ---- trying again ---------------------------------------------------------------------------------------------------------- */

static void timer_over(struct env_timer *t)
{
    struct sluice_subscription *s = container_of(t, struct sluice_subscription, timer);
    s->waiting = false;
    step(s);
}

static void pause_ms(struct sluice_subscription *s, uint64_t ms)
{
    s->waiting = true;
    env_timer_start_ms(&s->timer, ms);
}

static bool out_of_time(const struct sluice_subscription *s)
{
    return s->options.timeout_ms != 0 && client_since_ns(s->client, s->good_ns) >= s->options.timeout_ms * 1000000u;
}

static void retry(struct sluice_subscription *s, const struct answer *a)
{
    struct sluice_client *c = s->client;
    leave(s);
    c->stats.retries++;
    target_learn(&s->target, s->stream, s->shard, s->node, a);
    if (out_of_time(s)) {
        end(s, a->code, a->message, NULL);
        return;
    }
    pause_ms(s, target_pause_ms(&s->target, c->env, s->failures++, a));
}

static void leave_zone(struct sluice_subscription *s, int code)
{
    struct target unused = {0}; /* the leader is known, since it has the claim */
    zone_report_failure(&unused, s->stream, s->shard, s->feed_node,
                        &(struct answer){.code = code, .leader_address = ""});
    s->skips_zone = true;
    leave(s);
    pause_ms(s, 0);
}

/* Returns the follower that should push the records instead of s->node, or NULL. */
static struct node *choose_feed(struct sluice_subscription *s)
{
    bool may_use_zone = s->state == SUBSCRIPTION_SUBSCRIBE && !s->skips_zone;
    struct node *n = may_use_zone ? zone_choose(s->stream, s->shard, s->node) : NULL;
    return n != s->node ? n : NULL;
}

static void damaged(struct sluice_subscription *s, const char *why)
{
    if (s->feed_node != NULL) {
        leave_zone(s, SLUICE_E_CORRUPT);
        return;
    }
    if (++s->damaged >= DAMAGE_MAX) {
        end(s, SLUICE_E_CORRUPT, why, NULL);
        return;
    }
    const struct answer a = {.code = SLUICE_E_CORRUPT, .message = why, .hint = "", .leader_address = ""};
    retry(s, &a);
}

/* It gets a good copy from the other replicas as soon as one that has it can be reached (F4). */
static void leader_damaged(struct sluice_subscription *s, const struct answer *a)
{
    uint64_t now = env_now_ns(s->client->env);
    s->damage_ns = s->damage_ns != 0 ? s->damage_ns : now;
    if (now - s->damage_ns >= (uint64_t)s->client->options.call_timeout_ms * 1000000u) {
        end(s, a->code, a->message, NULL);
        return;
    }
    retry(s, a);
}

static void good(struct sluice_subscription *s)
{
    s->failures = 0;
    s->good_ns = client_now_ns(s->client);
    target_learn(&s->target, s->stream, s->shard, s->node, NULL);
}

/* ---- credit ---------------------------------------------------------------------------------------------------------------- */

void sluice_subscription_credit(struct sluice_subscription *s, uint64_t bytes)
{
    bytes = min_u64(bytes, s->unread);
    s->unread -= bytes;
    uint64_t paid = min_u64(bytes, s->debt);
    s->debt -= paid;
    s->to_tell += bytes - paid;
    if (s->subscribed && s->to_tell > 0 && s->to_tell >= s->options.credit / 4) {
        Sluice__Credit m = SLUICE__CREDIT__INIT;
        m.bytes = s->to_tell;
        s->to_tell = 0;
        request_note(s->feed_node != NULL ? &s->feed : &s->request, FRAME_CREDIT, &m.base);
    }
}

bool sluice_subscription_caught_up(const struct sluice_subscription *s)
{
    return s->started && s->next_offset >= s->end_offset;
}

/* ---- answers --------------------------------------------------------------------------------------------------------------- */

static void take_position(struct sluice_subscription *s, const struct answer *a)
{
    Sluice__PositionReply *m = (Sluice__PositionReply *)answer_unpack(&sluice__position_reply__descriptor, a->frame);
    if (m == NULL) {
        damaged(s, "malformed reply to a position request");
        return;
    }
    s->next_offset = m->offset;
    s->previous_ms = m->previous_ms;
    s->positioned = true;
    sluice__position_reply__free_unpacked(m, NULL);
    good(s);
    s->state = SUBSCRIPTION_SUBSCRIBE;
    step(s);
}

static void take_reply(struct sluice_subscription *s, const struct answer *a)
{
    Sluice__SubscribeReply *m = (Sluice__SubscribeReply *)answer_unpack(&sluice__subscribe_reply__descriptor, a->frame);
    if (m == NULL) {
        damaged(s, "malformed reply to a subscribe request");
        return;
    }
    if (s->started && s->shard_created_s != m->shard_created_s) {
        sluice__subscribe_reply__free_unpacked(m, NULL);
        end(s, SLUICE_E_REWOUND, SHARD_REWOUND_MESSAGE, NULL); /* its number was reused */
        return;
    }
    s->shard_created_s = m->shard_created_s;
    s->end_offset = m->end_offset;
    sluice__subscribe_reply__free_unpacked(m, NULL);
    good(s);
    s->not_found = 0;
    s->perhaps = true;
    s->subscribed = s->feed_node == NULL; /* credit waits for the feed's reply */
    s->request.timeout_ms = 3 * s->options.heartbeat_ms + 1000;
    if (s->feed_node != NULL && !request_active(&s->feed) &&
        request_send(s->feed_node, &s->feed) != 0) {
        leave_zone(s, SLUICE_E_NO_CONNECTION);
    }
    if (!s->started) {
        s->started = true;
        if (s->options.started != NULL) {
            s->options.started(s, s->options.user);
        }
    }
}

/* The last push of this leader. */
static void push_ended(struct sluice_subscription *s, const Sluice__Push *m)
{
    request_cancel(&s->request);
    s->subscribed = false;
    int code = (int)m->ended;
    const struct answer a = {.code = code, .message = m->message, .hint = "", .leader_address = "", .leader_node = m->leader_node};
    if (code == SLUICE_E_CORRUPT) {
        leader_damaged(s, &a);
    } else if (sluice_error_retry(code) == SLUICE_RETRY_NEVER) {
        end(s, code, m->message, NULL);
    } else {
        retry(s, &a);
    }
}

static void deliver(struct sluice_subscription *s, Sluice__Push *m, const struct answer *a)
{
    size_t len = a->frame->payload_len;
    if (s->feed_node != NULL) { /* the follower may not have reached the position yet */
        m->end_offset = max_u64(m->end_offset, s->end_offset);
        m->previous_ms = len > 0 ? m->previous_ms : s->previous_ms;
    }
    struct sluice_pushed p = {.offset = s->next_offset, .next_offset = m->next_offset, .end_offset = m->end_offset, .millis_behind = m->millis_behind,
                              .shard_created_s = s->shard_created_s, .len = len, .previous_ms = m->previous_ms};
    uint8_t *data = len > 0 ? frame_take_payload(a->reader, a->frame) : NULL;
    p.data = data;
    s->next_offset = m->next_offset;
    s->previous_ms = m->previous_ms;
    s->end_offset = m->end_offset;
    s->unread += len;
    s->pushed_any = s->pushed_any || len > 0;
    p.len = s->options.extras ? len : batches_strip_extras(data, len);
    if (p.len < len) { /* the program returns credit only for the bytes that it receives */
        sluice_subscription_credit(s, len - p.len);
        len = p.len;
    }
    s->options.pushed(s, &p, s->options.user);
    if (!p.taken) {
        free(data);
        sluice_subscription_credit(s, len);
    }
}

static void take_push(struct sluice_subscription *s, struct request *q, const struct answer *a)
{
    Sluice__Push *m = (Sluice__Push *)answer_unpack(&sluice__push__descriptor, a->frame);
    if (m != NULL && s->feed_node != NULL && (q != &s->feed || m->ended != 0)) {
        if (q == &s->feed) {
            leave_zone(s, (int)m->ended);
        } else if (m->ended != 0) {
            push_ended(s, m);
        }
        sluice__push__free_unpacked(m, NULL);
        return;
    }
    if (m == NULL || !s->subscribed) {
        if (m != NULL) {
            sluice__push__free_unpacked(m, NULL);
        }
        damaged(s, "malformed push");
        return;
    }
    const char *wrong = m->ended == 0 ? batches_check(s->stream_id, s->shard, s->next_offset, a->frame->payload, a->frame->payload_len, m->next_offset) : NULL;
    if (wrong == NULL && m->ended == 0 && m->closed && m->next_offset < m->end_offset) {
        wrong = "the node reported the end of a closed shard before it pushed all records";
    }
    if (wrong != NULL) {
        sluice__push__free_unpacked(m, NULL);
        damaged(s, wrong);
        return;
    }
    if (m->ended != 0) {
        push_ended(s, m);
        sluice__push__free_unpacked(m, NULL);
        return;
    }
    s->damaged = 0;
    s->damage_ns = 0;
    s->good_ns = client_now_ns(s->client);
    if (m->closed) { /* the last one: nothing is to be told to the leader any more */
        request_cancel(q);
        s->subscribed = false;
    }
    if (!m->closed || a->frame->payload_len > 0) {
        deliver(s, m, a);
    }
    if (m->closed && s->state != SUBSCRIPTION_ENDED) {
        end(s, 0, "", m);
    }
    s->skips_zone = false;
    if (s->state == SUBSCRIPTION_SUBSCRIBE && choose_feed(s) != s->feed_node &&
        (s->feed_node == NULL || !zone_has_node(s->stream, s->feed_node->id))) {
        leave(s);
        pause_ms(s, 0);
    }
    sluice__push__free_unpacked(m, NULL);
}

static void refused(struct sluice_subscription *s, const struct answer *a)
{
    if (a->code == SLUICE_E_CORRUPT) {
        leader_damaged(s, a);
    } else if (a->code == SLUICE_E_EXPIRED && s->position.kind == SLUICE_TRIM_HORIZON && !s->pushed_any) {
        s->state = SUBSCRIPTION_POSITION; /* the horizon moved on between asking for it and subscribing */
        retry(s, a);
    } else if (a->code == SLUICE_E_REWOUND && !s->options.end_if_rewound) {
        stream_report_lost_position(s->stream, s->shard, s->next_offset);
        s->position.kind = SLUICE_AT_TIME;
        s->position.time_ms = s->previous_ms + 1;
        s->positioned = false;
        s->state = SUBSCRIPTION_POSITION;
        retry(s, a);
    } else if (a->code == SLUICE_E_NOT_FOUND && (s->consumer != NULL || s->not_found++ < NOT_FOUND_TRIES)) {
        /* The node's map may be older than ours. A new one of the stream tells, or ends it; so does the controller's list, if the consumer has a name. */
        s->target.failed = s->node;
        stream_refresh(s->stream);
        s->state = s->consumer != NULL ? SUBSCRIPTION_CONSUMER : s->state;
        retry(s, a);
    } else if (sluice_error_retry(a->code) == SLUICE_RETRY_NEVER) {
        end(s, a->code, a->message, NULL);
    } else {
        if (a->code == SLUICE_E_BUSY) {
            limit_warning_report(s->client, s->node->address, a->message);
        }
        retry(s, a);
    }
}

static void answered(struct request *q, const struct answer *a)
{
    struct sluice_subscription *s = container_of(q, struct sluice_subscription, request);
    if (a->code != 0) {
        s->subscribed = false;
        s->perhaps = s->perhaps || (a->maybe && q->kind == FRAME_SUBSCRIBE);
        refused(s, a);
    } else if (s->state == SUBSCRIPTION_POSITION) {
        take_position(s, a);
    } else if (a->frame->kind == FRAME_SUBSCRIBE_REPLY) {
        take_reply(s, a);
    } else {
        take_push(s, q, a);
    }
}

static void on_feed_reply(struct request *q, const struct answer *a)
{
    struct sluice_subscription *s = container_of(q, struct sluice_subscription, feed);
    if (a->code != 0) {
        leave_zone(s, a->code);
    } else if (a->frame->kind == FRAME_SUBSCRIBE_REPLY) {
        q->timeout_ms = s->request.timeout_ms;
        s->subscribed = true;
        sluice_subscription_credit(s, 0);
    } else {
        take_push(s, q, a);
    }
}

/* ---- the consumer's number ------------------------------------------------------------------------------------------------- */

static void consumers_told(const struct sluice_result *r, void *user)
{
    struct sluice_subscription *s = user;
    s->asking = false;
    if (s->closing) {
        env_defer(s->client->env, &s->task, run_task);
        return;
    }
    if (s->state != SUBSCRIPTION_CONSUMER) {
        return;
    }
    if (r->code != 0) {
        if (sluice_error_retry(r->code) == SLUICE_RETRY_NEVER || out_of_time(s)) {
            end(s, r->code, r->message, NULL);
        } else {
            step(s);
        }
        return;
    }
    const Sluice__ConsumerListReply *m = (const Sluice__ConsumerListReply *)r->reply;
    if (m->stream_id.len != sizeof s->stream_id || memcmp(m->stream_id.data, s->stream_id, sizeof s->stream_id) != 0) {
        end(s, SLUICE_E_NOT_FOUND, "the stream was deleted and recreated", NULL);
        return;
    }
    if (m->map_version < s->map_version) { /* that node does not know yet what this program knows: a former consumer may have the name there */
        if (out_of_time(s)) {
            end(s, SLUICE_E_NOT_READY,
                "the consumer's registration has not reached any available node yet", NULL);
        } else {
            pause_ms(s, 50);
        }
        return;
    }
    for (size_t i = 0; i < m->n_consumers; i++) {
        if (strcmp(m->consumers[i]->name, s->consumer) == 0 && (s->consumer_id == 0 || s->consumer_id == m->consumers[i]->id)) {
            s->consumer_id = m->consumers[i]->id;
            s->map_version = m->map_version;
            s->state = s->positioned ? SUBSCRIPTION_SUBSCRIBE : SUBSCRIPTION_POSITION;
            step(s);
            return;
        }
    }
    end(s, SLUICE_E_NOT_FOUND, "the stream has no such consumer", NULL);
}

static void ask_consumers(struct sluice_subscription *s)
{
    if (s->asking || s->waiting) {
        return;
    }
    Sluice__ConsumerList m = SLUICE__CONSUMER_LIST__INIT;
    m.stream = s->stream->name;
    m.consumer = s->consumer;
    if (s->client->options.account != NULL) {
        m.account = (char *)(uintptr_t)s->client->options.account;
    }
    s->asking = client_call_for(s->client, s->prefix, FRAME_CONSUMER_LIST, &m.base, NULL,
                                consumers_told, s) == 0;
    if (!s->asking) {
        end(s, SLUICE_E_MEMORY, "out of memory while looking up the consumer", NULL);
    }
}

/* ---- steps ----------------------------------------------------------------------------------------------------------------- */

static void pack(struct sluice_subscription *s)
{
    free(s->packed);
    ProtobufCBinaryData id = {.len = sizeof s->stream_id, .data = s->stream_id};
    s->request = (struct request){.done = answered, .timeout_ms = s->client->options.request_timeout_ms};
    s->request.prefix = s->prefix;
    if (s->state == SUBSCRIPTION_POSITION) {
        Sluice__Position m = SLUICE__POSITION__INIT;
        m.stream_id = id;
        m.shard = s->shard;
        m.kind = (Sluice__Position__Kind)s->position.kind;
        m.time_ms = s->position.time_ms;
        m.accepts = s->options.accepts;
        if (s->sequence != NULL) {
            m.sequence = s->sequence;
        }
        s->packed = message_pack(&m.base, &s->request.packed_len);
        s->request.kind = FRAME_POSITION;
    } else {
        Sluice__Subscribe m = SLUICE__SUBSCRIBE__INIT;
        m.stream_id = id;
        m.shard = s->shard;
        m.consumer_id = s->consumer_id;
        m.map_version = s->map_version;
        m.offset = s->next_offset;
        m.previous_ms = s->previous_ms;
        m.credit = s->options.credit > s->unread ? s->options.credit - s->unread : 1;
        uint64_t now_ns = env_now_ns(s->client->env);
        s->began_ns = s->perhaps ? s->began_ns : now_ns;
        m.age_ms = (now_ns - s->began_ns) / 1000000u;
        m.subscriber = (ProtobufCBinaryData){.len = sizeof s->subscriber, .data = s->subscriber};
        m.resumed = s->perhaps;
        m.heartbeat_ms = s->options.heartbeat_ms;
        m.accepts = s->options.accepts;
        s->debt = s->unread >= s->options.credit ? s->unread + 1 - s->options.credit : 0;
        s->to_tell = 0;
        s->request.kind = FRAME_SUBSCRIBE;
        s->request.subscribes = true;
        if (s->feed_node != NULL) {
            m.part = SLUICE__SUBSCRIBE__PART__FEED;
            free(s->feed_packed);
            s->feed = s->request;
            s->feed.done = on_feed_reply;
            s->feed.packed = s->feed_packed = message_pack(&m.base, &s->feed.packed_len);
            m.part = SLUICE__SUBSCRIBE__PART__CLAIM;
        }
        s->packed = message_pack(&m.base, &s->request.packed_len);
    }
    s->request.packed = s->packed;
}

static void ask(struct sluice_subscription *s)
{
    s->node = target_choose(&s->target, s->stream, s->shard, false);
    s->feed_node = choose_feed(s);
    pack(s);
    if (s->node != NULL && request_send(s->node, &s->request) == 0) {
        return;
    }
    if (out_of_time(s)) {
        end(s, SLUICE_E_NO_CONNECTION, "no node of the shard can be reached", NULL);
        return;
    }
    stream_refresh(s->stream);
    pause_ms(s, target_pause_ms(&s->target, s->client->env, s->failures++, NULL));
}

static void begin(struct sluice_subscription *s)
{
    memcpy(s->stream_id, s->stream->id, sizeof s->stream_id);
    if (stream_shard(s->stream, s->shard) == NULL) { /* or it is newer than this map, and than those of some nodes */
        if (s->map_tries++ == MAP_TRIES) {
            end(s, SLUICE_E_NOT_FOUND, "no such shard", NULL);
        } else {
            stream_refresh(s->stream);
        }
        return;
    }
    s->good_ns = client_now_ns(s->client);
    s->rewinds = s->stream->rewinds;
    s->state = s->consumer_id != 0 ? SUBSCRIPTION_POSITION : SUBSCRIPTION_CONSUMER;
}

static void step(struct sluice_subscription *s)
{
    if (s->state == SUBSCRIPTION_MAP && !s->stream->known) {
        stream_refresh(s->stream);
        return;
    }
    if (s->state == SUBSCRIPTION_MAP) {
        begin(s);
    }
    if (s->state == SUBSCRIPTION_CONSUMER) {
        if (!s->waiting) {
            ask_consumers(s);
        }
        return;
    }
    if (s->state == SUBSCRIPTION_POSITION && s->position.kind == SLUICE_AT_OFFSET) {
        s->positioned = true;
        s->next_offset = s->position.offset;
        s->previous_ms = s->options.previous_ms;
        s->state = SUBSCRIPTION_SUBSCRIBE;
    }
    bool asks = s->state == SUBSCRIPTION_POSITION || s->state == SUBSCRIPTION_SUBSCRIBE;
    if (asks && !s->waiting && !request_active(&s->request)) {
        ask(s);
    }
}

static void map_changed(struct stream_watch *w, int code, const char *message)
{
    struct sluice_subscription *s = container_of(w, struct sluice_subscription, watch);
    if (s->state == SUBSCRIPTION_ENDED) {
        return;
    }
    bool refused = map_refused(code);
    if (code == SLUICE_E_NOT_FOUND || (refused && s->state == SUBSCRIPTION_MAP)) {
        end(s, code, message, NULL);
    } else if (code != 0 && s->state == SUBSCRIPTION_MAP) {
        if (out_of_time(s)) {
            end(s, code, message, NULL);
        } else {
            stream_refresh(s->stream);
        }
    } else if (code == 0 && s->state == SUBSCRIPTION_MAP) {
        step(s);
    } else if (code == 0 && memcmp(s->stream_id, s->stream->id, sizeof s->stream_id) != 0) {
        end(s, SLUICE_E_NOT_FOUND, "the stream was deleted and recreated", NULL);
    } else if (code == 0 && s->rewinds != s->stream->rewinds) {
        s->rewinds = s->stream->rewinds;
        s->map_version = 0; /* the restored cluster may never reach it */
        if (stream_shard(s->stream, s->shard) == NULL) {
            end(s, SLUICE_E_REWOUND, SHARD_REWOUND_MESSAGE, NULL);
        }
    }
}

int sluice_subscription_open(struct sluice_client *c, const char *stream, uint32_t shard, const struct sluice_position *position,
                             const struct sluice_subscription_options *o, struct sluice_subscription **out)
{
    return client_subscription_open_for(c, NULL, stream, shard, position, o, out);
}

int client_subscription_open_for(struct sluice_client *c, struct blob *prefix, const char *stream,
                                 uint32_t shard, const struct sluice_position *position,
                                 const struct sluice_subscription_options *o,
                                 struct sluice_subscription **out)
{
    bool by_sequence = position->kind == SLUICE_AT_SEQUENCE || position->kind == SLUICE_AFTER_SEQUENCE;
    struct seqno seqno;
    if (stream == NULL || stream[0] == '\0' || o->pushed == NULL || o->ended == NULL || c->closing || (unsigned)position->kind > SLUICE_AT_OFFSET ||
        (o->consumer_id == 0 && (o->consumer == NULL || o->consumer[0] == '\0')) ||
        (by_sequence && (position->sequence == NULL || !seqno_parse(position->sequence, &seqno)))) {
        return SLUICE_E_INVALID;
    }
    struct sluice_subscription *s = xcalloc(1, sizeof *s);
    *s = (struct sluice_subscription){.client = c, .options = *o, .shard = shard, .position = *position, .consumer_id = o->consumer_id, .map_version = o->map_version};
    s->prefix = client_ref_prefix(c, prefix);
    s->consumer = o->consumer != NULL ? xstrdup(o->consumer) : NULL;
    s->sequence = by_sequence ? xstrdup(position->sequence) : NULL;
    s->options.credit = o->credit != 0 ? o->credit : CREDIT_DEFAULT;
    s->options.heartbeat_ms = o->heartbeat_ms != 0 ? o->heartbeat_ms : HEARTBEAT_DEFAULT_MS;
    s->target.turn = shard;
    s->good_ns = client_now_ns(c);
    env_random(c->env, s->subscriber, sizeof s->subscriber);
    s->stream = stream_get(c, stream);
    s->watch.changed = map_changed;
    stream_watch_add(s->stream, &s->watch);
    env_timer_init(c->env, &s->timer, timer_over);
    env_defer(c->env, &s->task, run_task);
    *out = s;
    return 0;
}
