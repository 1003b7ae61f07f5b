/* shard_push.c: subscriptions: a shard's records are pushed to registered consumers by the shard's leader, the moment they are committed.
 *
 *   shard_subscribe   not the ready leader -> NOT_LEADER with hint; consumer not in the map -> NOT_FOUND (NOT_READY if the map may be too old); another began less than 5 s
 *                     ago -> IN_USE; else it takes the consumer's place, and who had it is told SUPERSEDED
 *   step              the one place that decides what is done next: the end -> read and push -> the end of a closed shard -> a heartbeat -> wait
 *
 * One subscription is a loop: read what is committed, within its credit and its rate; give it to the connection; when it was written, again. So there is never more than
 * one push of a subscription on its way to the socket, and who does not drain its socket or gives no credit costs nothing but that one. The request that subscribed is
 * what travels (request.h, `again`): while it is away the subscription only takes notes.
 *
 * Places belong to the leader's memory. A subscriber that lost its leader comes again with `resumed`, its id and how long ago it began; at a new leader it is
 * let in at once, but not past one that began later and is there. Words may be late: when a link heals, a leader may hear somebody who has long gone, and then the end of
 * that connection. So nobody is sent away for the sake of one who has just come; he is to ask again. All beginnings are times of the leader's clock: no two machines' clocks are compared. Ends: the client's word or its connection's end (released at once, nothing is sent); else a last push that says why. */
#include <stdlib.h>
#include <string.h>

#include "proto/base.h"
#include "server/lane/intake.h"
#include "server/shard/shard_committed.h"
#include "server/shard/shard_compacted.h"
#include "server/shard/shard_quota.h"
#include "server/tiering/shard/tier_guard.h"
#include "sluice.pb-c.h"

enum { FEED_RECHECK_MS = 500 }; /* a follower can fall behind while its subscriber waits */

/* A consumer's place at this shard. It stays when the subscription has ended: for the 5 s rule, the rate and the order of subscribers. */
struct push_place {
    struct push_place *next;
    uint64_t consumer;
    struct subscription *holder;    /* NULL: nobody now */
    uint8_t subscriber[16];
    uint64_t held_ms;               /* since when the holder has it */
    int64_t began_ms;               /* by the lane's clock, which may be younger than the subscription: below 0 then */
    struct quota bytes;
    struct usage_entry *usage;      /* the consumer's, of the lane */
};

struct subscription {
    struct shard *shard;
    LIST_ENTRY(subscription) others;
    struct push_place *place;       /* NULL: it lost it, or it is ending */
    struct request *request;
    struct fair_share *share;       /* of intake.subscriptions */
    uint64_t id, consumer, offset;
    uint64_t arrival_ms;            /* among compacted records: of the next one; 0: unknown */
    int64_t credit;                 /* below 0 by no more than a batch */
    uint32_t heartbeat_ms;
    uint64_t pushed_ms;             /* when the last push went */
    struct shard_batches batches;   /* of the push that is being made or written */
    struct env_timer timer;
    struct env_task wake;           /* lets one push carry all batches that a turn has committed */
    bool away;                      /* the request is on its way to the socket */
    bool gone;                      /* nobody is there any more */
    int end;                        /* not 0: a last push with this code is due */
    const char *why;
    uint32_t leader;
    uint64_t quota_turn_ms;         /* its user's quota delays it until then */
    bool is_claim, is_feed;         /* Subscribe.part */
};

static void step(struct subscription *u);

/* ---- ends ---- */

static void leave_place(struct subscription *u)
{
    if (u->place != NULL) {
        u->place->holder = NULL;
        u->place = NULL;
    }
}

/* The request is not touched. The shard may be gone after it. */
static void finish(struct subscription *u)
{
    struct shard *s = u->shard;
    leave_place(u);
    shard_batches_end(&u->batches);
    env_timer_close(&u->timer);
    LIST_REMOVE(u, others);
    id_table_take(&s->lane->subscriptions, u->id);
    s->lane->metrics.subscriptions--;
    fair_pool_release(&s->lane->intake->subscriptions, u->share, 1);
    free(u);
    shard_unpin(s);
}

static void end(struct subscription *u, int code, const char *why)
{
    if (u->end == 0) {
        const struct shard *s = u->shard;
        u->end = code;
        u->why = why != NULL ? why : sluice_error_text(code);
        bool elsewhere = sluice_error_retry(code) == SLUICE_RETRY_ELSEWHERE && s->group != NULL && !s->leading;
        u->leader = elsewhere ? raft_id_node(group_leader(s->group)) : 0;
        if (code == SLUICE_E_EXPIRED && u->place != NULL) { /* it may subscribe again at once */
            u->place->began_ms -= SHARD_PUSH_IN_USE_MS;
        }
        leave_place(u);
    }
    step(u);
}

/* ---- pushes ---- */

/* It was given up on the way: the connection has ended. */
static void release(struct request *r)
{
    finish(r->u.subscribe.it);
}

static void again(struct request *r)
{
    struct subscription *u = r->u.subscribe.it;
    u->away = false;
    if (u->batches.read != NULL) {
        shard_batches_end(&u->batches);
    } /* else it was a heartbeat, and it may wait for room */
    step(u);
}

static void fill(const struct subscription *u, Sluice__Push *m)
{
    struct shard *s = u->shard;
    m->next_offset = u->offset;
    m->previous_ms = shard_previous_ms(s, u->offset);
    m->end_offset = shard_visible_end(s, false);
    m->millis_behind = u->arrival_ms != 0
                           ? shard_compacted_millis_behind(s, u->offset, u->arrival_ms)
                           : shard_millis_behind(s, u->offset);
    if (u->end == 0 && shard_end_is_final(s, false) && u->offset >= s->state.next &&
        !u->is_claim) {
        m->closed = true;
        m->children = s->state.children;
        m->n_children = s->state.n_children;
    }
}

/* A push without records: a heartbeat, or the last one. */
static void send_empty(struct subscription *u)
{
    struct request *r = u->request;
    Sluice__Push m = SLUICE__PUSH__INIT;
    fill(u, &m);
    u->pushed_ms = env_now_ms(u->shard->lane->env);
    bool last = m.closed || u->end != 0;
    if (!last) {
        r->again = again;
        r->release = release;
        u->away = true;
        request_answer(r, FRAME_PUSH, &m);
        return;
    }
    m.ended = (uint32_t)u->end;
    m.message = (char *)(uintptr_t)(u->end != 0 ? u->why : "");
    m.leader_node = u->leader;
    struct shard *s = u->shard;
    r->again = NULL;
    r->release = NULL;
    shard_pin(s); /* the message lies in it */
    finish(u);
    request_answer(r, FRAME_PUSH, &m);
    shard_unpin(s);
}

static void read_done(struct shard_batches *b)
{
    struct subscription *u = container_of(b, struct subscription, batches);
    struct shard *s = u->shard;
    const char *why;
    int code = shard_batches_code(b, &why);
    if (code != 0 || u->gone || u->end != 0) {
        bool retries = code != 0 && shard_compacted_retries(b, u->request, code);
        shard_batches_end(b);
        if (code != 0 && !retries) {
            end(u, code, why);
        } else {
            step(u);
        }
        return;
    }
    const struct shard_batches_read *read = b->read;
    uint64_t now = env_now_ms(s->lane->env);
    uint64_t records = read->from_copy ? read->records : read->read.next_offset - u->offset;
    records -= shard_count_absent(read);
    u->arrival_ms = read->from_copy ? read->arrival_ms : 0;
    u->credit -= (int64_t)read->bytes;
    shard_used_read(s, &u->place->usage, u->consumer, b, u->offset);
    shard_capacity_charge_read(s, &u->place->bytes, b, u->offset);
    u->offset = read->read.next_offset;
    u->pushed_ms = now;
    traffic_charge(shard_quota_user(s, u->request), QUOTA_BYTES_OUT, read->bytes);
    s->read_bytes += read->bytes;
    s->read_records += records;
    s->lane->metrics.push_bytes_total += read->bytes;
    if (u->request->u.subscribe.other_zone) {
        s->lane->metrics.read_cross_zone_bytes_total += read->bytes;
    }
    s->lane->metrics.push_records_total += records;
    Sluice__Push m = SLUICE__PUSH__INIT;
    fill(u, &m);
    u->away = true;
    u->request->again = m.closed ? NULL : again;
    request_answer_body(u->request, FRAME_PUSH, &m, read->iov, read->n, release);
}

static void room(struct shard_batches *b)
{
    step(container_of(b, struct subscription, batches));
}

static void refused(struct shard_batches *b, int code, const char *why)
{
    shard_batches_end(b);
    end(container_of(b, struct subscription, batches), code, why);
}

static void read_more(struct subscription *u, bool compacted)
{
    struct shard *s = u->shard;
    uint64_t want = min_u64((uint64_t)u->credit, shard_limited(s) ? SHARD_PUSH_LIMITED_BYTES : SHARD_PUSH_BYTES);
    want = traffic_limit_read(shard_quota_user(s, u->request), want);
    uint64_t connection = u->request->conn_id, limit = shard_visible_end(s, false);
    struct shard_batches *b = &u->batches;
    switch (compacted ? shard_compacted_read(b, connection, u->offset, want, 0)
                      : shard_batches_read(b, connection, u->offset, want, limit)) {
    case SHARD_BATCHES_NO_MEMORY: end(u, SLUICE_E_MEMORY, NULL); break;
    case SHARD_BATCHES_WAITS: step(u); break; /* heartbeats meanwhile */
    case SHARD_BATCHES_READS: break;
    }
}

/* ---- what next ---- */

static void timer_over(struct env_timer *t)
{
    step(container_of(t, struct subscription, timer));
}

/* Returns how long the user's quota delays the next push. New records and credit do not shorten the
 * wait, or a busy shard would take the turns of all others. */
static uint64_t wait_for_quota(struct subscription *u, uint64_t now)
{
    if (now >= u->quota_turn_ms) {
        struct traffic_user *user = shard_quota_user(u->shard, u->request);
        u->quota_turn_ms = now + traffic_delay_ms(user, QUOTA_BYTES_OUT, 0, NULL);
    }
    return u->quota_turn_ms - now;
}

/* Returns true if a callback is pending, which will take the next step. */
static bool is_busy(const struct subscription *u)
{
    return u->away || u->batches.read != NULL || u->wake.queued;
}

static void step(struct subscription *u)
{
    struct shard *s = u->shard;
    if (is_busy(u)) {
        return; /* it comes back */
    }
    if (u->gone) {
        struct request *r = u->request;
        finish(u);
        request_drop(r);
        return;
    }
    if (u->end != 0) {
        send_empty(u);
        return;
    }
    uint64_t now = env_now_ms(s->lane->env), wait_ms = u->heartbeat_ms;
    bool serving = s->ready && s->phase == SHARD_RUNNING;
    if (u->is_feed && s->phase == SHARD_RUNNING) {
        if (shard_lags_leader(s)) {
            end(u, SLUICE_E_STALE, NULL);
            return;
        }
        serving = true;
        wait_ms = min_u64(wait_ms, FEED_RECHECK_MS);
    }
    group_note_reader(s->group);
    if (serving && !u->is_claim && !shard_batches_waits(&u->batches)) {
        bool below_log = u->offset < shard_first_readable(s);
        if (below_log && !shard_compacted_serves(s, u->request)) {
            end(u, SLUICE_E_EXPIRED, NULL);
            return;
        }
        if (shard_end_is_final(s, false) && u->offset >= s->state.next) {
            send_empty(u);
            return;
        }
        if (u->offset < shard_visible_end(s, false) && u->credit > 0) {
            uint64_t rate_ms = shard_capacity_read_wait_ms(s, &u->place->bytes);
            if (rate_ms == 0) {
                rate_ms = wait_for_quota(u, now);
            }
            if (rate_ms == 0) {
                read_more(u, below_log);
                return;
            }
            wait_ms = min_u64(wait_ms, rate_ms);
        }
        u->batches.claim.turn = false;
    }
    if (serving) {
        if (now - u->pushed_ms >= u->heartbeat_ms) {
            send_empty(u);
            return;
        }
        wait_ms = min_u64(wait_ms, u->heartbeat_ms - (now - u->pushed_ms));
    }
    env_timer_start_ms(&u->timer, wait_ms);
}

/* ---- subscribing ---- */

static const struct map_consumer *consumer_in_map(const struct shard *s, uint64_t consumer)
{
    const struct cluster_map *map = s->lane->map;
    const struct map_stream *stream = map != NULL ? cluster_map_stream_by_id(map, s->state.identity.stream_id) : NULL;
    return stream != NULL && stream->status != STREAM_DELETING ? cluster_map_consumer_by_id(stream, consumer) : NULL;
}

static struct push_place *place_of(struct shard *s, uint64_t consumer)
{
    struct push_place *p = s->places;
    while (p != NULL && p->consumer != consumer) {
        p = p->next;
    }
    return p;
}

/* By the lane's clock. */
static int64_t began_ms(const struct subscribe *q, uint64_t now)
{
    return (int64_t)now - (q->resumed ? (int64_t)min_u64(q->age_ms, INT64_MAX / 2) : 0);
}

/* 0, or why the request may not have the place. */
static int may_take(const struct push_place *p, const struct subscribe *q, uint64_t now)
{
    if (p == NULL || memcmp(p->subscriber, q->subscriber, 16) == 0) {
        return 0;
    }
    if (q->resumed) {
        if (p->holder == NULL || p->began_ms <= began_ms(q, now)) {
            return 0;
        }
        return now - p->held_ms < SHARD_PUSH_SETTLED_MS ? SLUICE_E_NOT_READY : SLUICE_E_SUPERSEDED;
    }
    return (int64_t)now - p->began_ms < SHARD_PUSH_IN_USE_MS ? SLUICE_E_IN_USE : 0;
}

/* Who had it is told. */
static struct push_place *take_place(struct shard *s, const struct subscribe *q, uint64_t now)
{
    struct push_place *p = place_of(s, q->consumer);
    if (p == NULL) {
        p = xcalloc(1, sizeof *p);
        p->consumer = q->consumer;
        p->next = s->places;
        s->places = p;
    } else if (p->holder != NULL) {
        end(p->holder, SLUICE_E_SUPERSEDED, NULL);
    }
    if (memcmp(p->subscriber, q->subscriber, 16) == 0) {
        return p;
    }
    p->began_ms = began_ms(q, now);
    memcpy(p->subscriber, q->subscriber, 16);
    return p;
}

static void begin(struct shard *s, struct request *r)
{
    struct lane *l = s->lane;
    const struct subscribe *q = &r->u.subscribe;
    struct subscription *u = calloc(1, sizeof *u);
    if (u == NULL || env_timer_init(l->env, &u->timer, timer_over) != 0) {
        free(u);
        request_error(r, SLUICE_E_MEMORY, NULL, 0, 1000);
        return;
    }
    shard_pin(s);
    uint64_t now = env_now_ms(l->env);
    u->shard = s;
    u->request = r;
    u->id = q->id;
    u->consumer = q->consumer;
    u->offset = q->offset;
    u->is_claim = q->is_claim;
    u->is_feed = q->is_feed;
    u->credit = (int64_t)min_u64(q->credit, SHARD_PUSH_CREDIT_MAX);
    u->heartbeat_ms = q->heartbeat_ms;
    u->pushed_ms = now;
    u->batches = (struct shard_batches){ .shard = s, .room = room, .refused = refused, .done = read_done };
    u->batches.strip_extras = r->strip_extras;
    LIST_INSERT_HEAD(&s->subscriptions, u, others);
    id_table_put(&l->subscriptions, u->id, u);
    l->metrics.subscriptions++;
    const struct tenant subscriber = tenant_of_caller(r->caller);
    u->share = fair_pool_take(&l->intake->subscriptions, &subscriber, 1);
    u->batches.accepts = r->accepts;
    u->batches.remote = r->sender == NULL;
    u->batches.caller = r->caller;
    l->metrics.subscriptions_total++;
    u->place = take_place(s, q, now);
    u->place->holder = u;
    u->place->held_ms = now;
    r->u.subscribe.it = u;
    r->again = again;
    r->release = release;
    u->away = true;
    Sluice__SubscribeReply reply = SLUICE__SUBSCRIBE_REPLY__INIT;
    reply.first_offset = min_u64(shard_first_readable(s), u->offset);
    reply.end_offset = shard_visible_end(s, false);
    reply.shard_created_s = s->state.identity.created_s;
    request_answer(r, FRAME_SUBSCRIBE_REPLY, &reply);
}

static void take(struct shard *s, struct request *r)
{
    const struct subscribe *q = &r->u.subscribe;
    struct lane *l = s->lane;
    if (consumer_in_map(s, q->consumer) == NULL) {
        bool old = l->map == NULL || l->map->version < q->map_version;
        request_error(r, old ? SLUICE_E_NOT_READY : SLUICE_E_NOT_FOUND,
                      old ? "this node has not received the consumer's registration yet"
                          : "no such consumer",
                      0, old ? 50 : 0);
        return;
    }
    if (q->offset < shard_first_readable(s) && !shard_compacted_serves(s, r)) {
        request_error(r, SLUICE_E_EXPIRED, NULL, 0, 0);
        return;
    }
    int code = q->is_feed ? 0 : may_take(place_of(s, q->consumer), q, env_now_ms(l->env));
    if (code != 0) {
        const char *why =
            code == SLUICE_E_IN_USE
                ? "another subscription of this consumer to the shard began less than 5 s ago"
            : code == SLUICE_E_NOT_READY ? "another subscriber of this consumer has just "
                                           "connected, and may already have disconnected"
                                         : NULL;
        request_error(r, code, why, 0, code == SLUICE_E_NOT_READY ? 100 : 0);
        return;
    }
    if (!lane_pool_admits(l, &l->intake->subscriptions, r->caller, 1)) {
        char err[ERR_MAX] = "the node has reached its subscription limit";
        if (r->caller->kind == CALLER_USER) {
            err_set(err, "%s has used up their share of the pool 'subscriptions'; end some, or "
                         "raise subscriptions-max", r->caller->user);
        }
        l->intake->subscriptions.refusals++;
        request_error(r, SLUICE_E_BUSY, err, 0, 1000);
        return;
    }
    begin(s, r);
}

static void resume_subscribe(void *arg)
{
    struct request *r = arg;
    shard_subscribe(r->shard_at, r);
}

static void beyond_confirmed(struct group_fresh *g, int status)
{
    struct request *r = container_of(g, struct request, fresh);
    struct shard *s = r->shard_at;
    if (status == SLUICE_E_NOT_LEADER || status == SLUICE_E_NOT_READY || !s->ready || s->phase != SHARD_RUNNING) {
        shard_not_leader(s, r);
    } else if (status != 0) {
        request_error(r, status, NULL, 0, 50);
    } else if (!shard_index_ready(s, r->u.subscribe.offset, 0, resume_subscribe, r)) {
        return;
    } else if (shard_position_is_lost(s, r->u.subscribe.offset, r->u.subscribe.previous_ms)) {
        request_error(r, SLUICE_E_REWOUND, NULL, 0, 0);
    } else if (r->u.subscribe.offset > s->state.next) {
        request_error(r, SLUICE_E_AHEAD, "no such offset: it is beyond the end of the shard", 0, 0);
    } else {
        take(s, r);
    }
}

void shard_subscribe(struct shard *s, struct request *r)
{
    r->shard_at = s;
    if (!shard_request_ok(s, r)) {
        return;
    }
    if (r->u.subscribe.is_feed) { /* the leader has checked the position and the subscriber */
        if (s->leading || s->phase != SHARD_RUNNING || shard_lags_leader(s)) {
            shard_not_leader(s, r);
        } else if (shard_index_ready(s, r->u.subscribe.offset, 0, resume_subscribe, r)) {
            take(s, r);
        }
        return;
    }
    if (!s->ready || !s->state.opened || s->phase != SHARD_RUNNING) {
        shard_not_leader(s, r);
        return;
    }
    if (shard_was_cut(s) && shard_shows_closed(s) && r->u.subscribe.offset > s->state.next) {
        take(s, r); /* at its own offset: clients reject a push that moves them back */
        return;
    }
    if (!shard_index_ready(s, r->u.subscribe.offset, 0, resume_subscribe, r)) {
        return;
    }
    bool lost = shard_position_is_lost(s, r->u.subscribe.offset, r->u.subscribe.previous_ms);
    if (lost || r->u.subscribe.offset > s->state.next) { /* it may be this leader that lags behind a newer one (F28) */
        group_fresh_read(s->group, &r->fresh, beyond_confirmed);
        return;
    }
    take(s, r);
}

size_t shard_push_list_consumers(const struct shard *s, uint64_t *ids, size_t max)
{
    size_t n = 0;
    const struct subscription *u;
    LIST_FOREACH (u, &s->subscriptions, others) {
        if (u->place != NULL && n < max) {
            ids[n++] = u->consumer;
        }
    }
    return n;
}

/* ---- what happens to the shard and its subscriptions ---- */

void shard_push_credit(struct lane *l, uint64_t id, uint64_t bytes, bool over)
{
    struct subscription *u = id_table_get(&l->subscriptions, id);
    if (u == NULL) {
        return;
    }
    int64_t sum = u->credit + (int64_t)min_u64(bytes, SHARD_PUSH_CREDIT_MAX);
    u->credit = sum < SHARD_PUSH_CREDIT_MAX ? sum : SHARD_PUSH_CREDIT_MAX;
    if (over) {
        u->gone = true;
        leave_place(u);
    }
    step(u);
}

void shard_push_deny(struct lane *l, uint64_t id)
{
    struct subscription *u = id_table_get(&l->subscriptions, id);
    if (u != NULL) {
        end(u, SLUICE_E_DENIED, "the permission to subscribe was revoked");
    }
}

static void on_wake(struct env_task *t)
{
    step(container_of(t, struct subscription, wake));
}

void shard_push_wake(struct shard *s)
{
    struct subscription *u;
    LIST_FOREACH (u, &s->subscriptions, others) {
        if (!is_busy(u)) {
            env_defer(s->lane->env, &u->wake, on_wake);
        }
    }
}

void shard_push_reject(struct shard *s, int code)
{
    struct subscription *u, *next;
    LIST_FOREACH_SAFE (u, &s->subscriptions, others, next) {
        end(u, code, NULL);
    }
    while (s->places != NULL) {
        struct push_place *p = s->places;
        s->places = p->next;
        usage_counts_release(&p->usage);
        free(p);
    }
}

void shard_push_map(struct shard *s)
{
    struct subscription *u, *next;
    LIST_FOREACH_SAFE (u, &s->subscriptions, others, next) {
        if (consumer_in_map(s, u->consumer) == NULL) {
            end(u, SLUICE_E_NOT_FOUND, "the consumer was removed, or its stream deleted");
        }
    }
    for (struct push_place **at = &s->places; *at != NULL;) {
        struct push_place *p = *at;
        if (consumer_in_map(s, p->consumer) != NULL) {
            at = &p->next;
            continue;
        }
        *at = p->next;
        usage_counts_release(&p->usage);
        free(p);
    }
}
