/* shard_fetch.c: reading records: committed ones only, as whole batches.
 *
 *   shard_fetch   stale replica -> STALE; mode fresh -> one quorum round first
 *   step          below the first readable offset -> the compacted copy, or EXPIRED;
 *                 below the end -> read; at or beyond it -> wait for records, at most wait_ms
 *   start_read    no room for the answer in the lane's memory (shard_batches.h) -> waits for it, then steps again
 *   read_done     the batches, opened or pinned in the journal's memory, are the answer's payload; given back when it was sent
 *
 * A position beyond the end is never an error on a follower (F28): it waits, then answers AHEAD with the leader as hint; the leader, after a quorum round, answers AHEAD
 * as the last word. */
#include <stdio.h>

#include "proto/base.h"
#include "proto/zone.h"
#include "raft/group_stall.h"
#include "server/shard/shard_committed.h"
#include "server/shard/shard_compacted.h"
#include "server/shard/shard_quota.h"
#include "server/tiering/shard/tier_guard.h"
#include "sluice.pb-c.h"

enum { TIP_SLACK_MS = 1000 };
enum { RECHECK_MS = 1000 }; /* a replica can become stale while a fetch waits (F28) */
enum { CATCH_UP_POLL_MS = 5 };

static void step(struct shard *s, struct request *r, bool may_wait);

static uint32_t leader_node(const struct shard *s)
{
    return s->group != NULL && !s->leading ? raft_id_node(group_leader(s->group)) : 0;
}

/* ---- waiting ---- */

static void stop_waiting(struct shard *s, struct request *r)
{
    struct fetch *f = &r->u.fetch;
    if (!f->waiting) {
        return;
    }
    f->waiting = false;
    LIST_REMOVE(r, u.fetch.waiters);
    s->lane->metrics.fetch_waiting--;
    env_timer_stop(&f->timer);
}

static void end_timer(struct request *r)
{
    if (r->u.fetch.timer_ready) {
        env_timer_close(&r->u.fetch.timer);
        r->u.fetch.timer_ready = false;
    }
}

/* Counted from the arrival, so that being woken and finding nothing does not lengthen it. */
static uint64_t wait_left_ms(const struct shard *s, const struct request *r)
{
    uint64_t passed_ms = (env_now_ns(s->lane->env) - r->arrived_ns) / 1000000;
    return r->u.fetch.wait_ms > passed_ms ? r->u.fetch.wait_ms - passed_ms : 0;
}

static void wait_over(struct env_timer *t)
{
    struct request *r = container_of(t, struct request, u.fetch.timer);
    struct shard *s = r->shard_at;
    uint64_t left_ms = wait_left_ms(s, r);
    if (left_ms > 0 && s->leading) {
        env_timer_start_ms(t, min_u64(left_ms, RECHECK_MS));
        return;
    }
    stop_waiting(s, r);
    r->u.fetch.wait_ms = left_ms > 0 ? r->u.fetch.wait_ms : 0;
    step(s, r, left_ms > 0);
}

static bool start_waiting(struct shard *s, struct request *r)
{
    struct fetch *f = &r->u.fetch;
    if (!f->timer_ready) {
        if (env_timer_init(s->lane->env, &f->timer, wait_over) != 0) {
            return false;
        }
        f->timer_ready = true;
    }
    env_timer_start_ms(&f->timer, min_u64(wait_left_ms(s, r), RECHECK_MS));
    f->waiting = true;
    f->batches.claim.turn = false; /* it had its turn */
    LIST_INSERT_HEAD(&s->waiters, r, u.fetch.waiters);
    s->lane->metrics.fetch_waiting++;
    return true;
}

/* ---- answers ---- */

uint64_t shard_millis_behind(const struct shard *s, uint64_t offset)
{
    uint64_t now = env_wall_ms(s->lane->env), earliest, latest;
    if (offset >= shard_stable_offset(s)) {
        return 0;
    }
    bool found = offset >= s->state.first && offset < s->state.manifest.released;
    if (found) {
        earliest = tier_estimate_time(s, offset);
    } else {
        found = batch_log_time(s->batches, offset, &earliest, &latest);
    }
    return found && earliest < now ? now - earliest : 0;
}

static void fill_reply(struct shard *s, const struct request *r, Sluice__FetchReply *reply,
                       uint64_t next_offset)
{
    reply->next_offset = next_offset;
    reply->previous_ms = shard_previous_ms(s, next_offset);
    reply->first_offset = shard_first_readable(s);
    reply->end_offset = s->state.next;
    reply->log_time_ms = s->state.time_ms;
    if (s->state.transactions != NULL) {
        reply->end_offset = shard_visible_end(s, r->uncommitted);
        reply->unstable = shard_count_unstable(s);
        reply->log_time_ms = shard_stable_time_ms(s);
    }
    reply->shard_created_s = s->state.identity.created_s;
    reply->millis_behind = shard_millis_behind(s, next_offset);
    if (shard_end_is_final(s, r->uncommitted) && next_offset >= s->state.next) {
        reply->closed = true;
        reply->children = s->state.children;
        reply->n_children = s->state.n_children;
    }
}

static void answer_empty(struct shard *s, struct request *r)
{
    end_timer(r);
    metrics_observe(&s->lane->metrics.fetch_latency, env_now_ns(s->lane->env) - r->arrived_ns);
    Sluice__FetchReply reply = SLUICE__FETCH_REPLY__INIT;
    fill_reply(s, r, &reply, r->u.fetch.offset);
    reply.tip_ms = r->u.fetch.tip_ms;
    request_answer(r, FRAME_FETCH_REPLY, &reply);
}

/* As of now, if this node leads, which a quorum is about to confirm. The next leader's clock may be a little behind this one's. */
static uint64_t tip(struct shard *s)
{
    if (shard_count_unstable(s) > 0) {
        return shard_stable_time_ms(s);
    }
    uint64_t now = s->next_in_flight == s->state.next ? shard_time(s) : 0;
    now = now > TIP_SLACK_MS ? now - TIP_SLACK_MS : 0;
    return shard_limit_to_end_ms(s, max_u64(now, s->state.time_ms));
}

/* The shard may be gone after it. */
static void fail(struct shard *s, struct request *r, int code, const char *why, uint32_t node)
{
    stop_waiting(s, r);
    end_timer(r);
    shard_batches_end(&r->u.fetch.batches);
    uint64_t lost_end = code == SLUICE_E_CORRUPT ? tier_lost_end(s, why) : 0;
    if (lost_end != 0) {
        request_refuse(r, SLUICE_REASON_RECORDS_LOST, lost_end, why, node, 0);
    } else {
        request_error(r, code, why, node, code == SLUICE_E_BUSY ? 1000 : 0);
    }
}

static void fail_expired(struct shard *s, struct request *r, uint64_t horizon)
{
    char why[120];
    snprintf(why, sizeof why, "offset %llu is before the trim horizon %llu",
             (unsigned long long)r->u.fetch.offset, (unsigned long long)horizon);
    fail(s, r, SLUICE_E_EXPIRED, why, 0);
}

/* ---- reading ---- */

static void release(struct request *r)
{
    shard_batches_end(&r->u.fetch.batches);
}

static void room(struct shard_batches *b)
{
    struct request *r = container_of(b, struct request, u.fetch.batches);
    step(r->shard_at, r, true);
}

static void refused(struct shard_batches *b, int code, const char *why)
{
    struct request *r = container_of(b, struct request, u.fetch.batches);
    fail(r->shard_at, r, code, why, 0);
}

static uint64_t wanted_bytes(const struct fetch *f) { return min_u64(f->max_bytes != 0 ? f->max_bytes : 1 << 20, SHARD_FETCH_BYTES_MAX); }

/* The offset at which an answer that begins at `offset` has to end at the latest. */
static uint64_t limit_from(const struct shard *s, const struct fetch *f, uint64_t offset)
{
    uint64_t end = shard_visible_end(s, f->batches.uncommitted);
    return f->max_records != 0 ? min_u64(end, offset + f->max_records) : end;
}

static void read_failed(struct shard *s, struct request *r, int code, const char *why)
{
    struct fetch *f = &r->u.fetch;
    struct shard_batches *b = &f->batches;
    uint64_t horizon = b->read->from_copy ? b->read->horizon : shard_first_readable(s);
    bool retries = shard_compacted_retries(b, r, code);
    if (!retries && code == SLUICE_E_EXPIRED && f->from_horizon && f->offset < horizon) {
        f->offset = horizon;
        f->previous_ms = 0;
        retries = true;
    }
    if (retries) {
        shard_batches_end(b);
        step(s, r, false);
    } else if (code == SLUICE_E_EXPIRED && why == NULL) {
        fail_expired(s, r, horizon);
    } else {
        bool elsewhere = code == SLUICE_E_STALE || code == SLUICE_E_CORRUPT;
        fail(s, r, code, why, elsewhere ? leader_node(s) : 0);
    }
}

static void read_done(struct shard_batches *b)
{
    struct request *r = container_of(b, struct request, u.fetch.batches);
    struct shard *s = r->shard_at;
    const char *why;
    int code = shard_batches_code(b, &why);
    if (code != 0) {
        read_failed(s, r, code, why);
        return;
    }
    const struct shard_batches_read *read = b->read;
    uint64_t aborted = shard_count_absent(read);
    uint64_t records =
        read->from_copy ? read->records : read->read.next_offset - r->u.fetch.offset - aborted;
    struct lane_metrics *m = &s->lane->metrics;
    shard_used_read(s, &s->usage, 0, b, r->u.fetch.offset);
    if (r->u.fetch.shared) {
        shard_capacity_charge_read(s, NULL, b, r->u.fetch.offset);
    }
    traffic_charge(shard_quota_user(s, r), QUOTA_BYTES_OUT, read->bytes);
    s->read_bytes += read->bytes;
    s->read_records += records;
    m->fetch_bytes_total += read->bytes;
    if (r->u.fetch.other_zone) {
        m->read_cross_zone_bytes_total += read->bytes;
    }
    m->fetch_records_total += records;
    metrics_observe(&m->fetch_latency, env_now_ns(s->lane->env) - r->arrived_ns);
    end_timer(r);
    Sluice__FetchReply reply = SLUICE__FETCH_REPLY__INIT;
    fill_reply(s, r, &reply, read->read.next_offset);
    reply.aborted = aborted;
    /* A reader skips what precedes first_offset, so a trim during the read must not raise it. */
    reply.first_offset =
        read->from_copy ? read->horizon : min_u64(reply.first_offset, r->u.fetch.offset);
    if (read->from_copy) {
        reply.millis_behind = shard_compacted_millis_behind(s, reply.next_offset, read->arrival_ms);
    } else if (reply.next_offset < reply.end_offset) {
        uint64_t bytes = min_u64(wanted_bytes(&r->u.fetch), b->window);
        reply.following_offset = batch_log_reach(s->batches, reply.next_offset, bytes, limit_from(s, &r->u.fetch, reply.next_offset));
    }
    request_answer_body(r, FRAME_FETCH_REPLY, &reply, read->iov, read->n, release);
}

static void start_read(struct shard *s, struct request *r)
{
    struct fetch *f = &r->u.fetch;
    if (f->mode == SLUICE__READ_MODE__WITHOUT_RECORDS) {
        answer_empty(s, r);
        return;
    }
    if (shard_batches_read(&f->batches, r->conn_id, f->offset, wanted_bytes(f), limit_from(s, f, f->offset)) == SHARD_BATCHES_NO_MEMORY) {
        fail(s, r, SLUICE_E_MEMORY, NULL, 0);
    }
}

static void start_compacted_read(struct shard *s, struct request *r)
{
    struct fetch *f = &r->u.fetch;
    if (f->mode == SLUICE__READ_MODE__WITHOUT_RECORDS) {
        answer_empty(s, r);
        return;
    }
    f->batches.from_horizon = f->from_horizon;
    if (shard_compacted_read(&f->batches, r->conn_id, f->offset, wanted_bytes(f), f->max_records) ==
        SHARD_BATCHES_NO_MEMORY) {
        fail(s, r, SLUICE_E_MEMORY, NULL, 0);
    }
}

static void beyond_confirmed(struct group_fresh *g, int status)
{
    struct request *r = container_of(g, struct request, fresh);
    struct shard *s = r->shard_at;
    if (status == 0 && shard_position_is_lost(s, r->u.fetch.offset, r->u.fetch.previous_ms)) {
        fail(s, r, SLUICE_E_REWOUND, NULL, 0);
    } else if (status == 0 && r->u.fetch.offset <= s->state.next) {
        step(s, r, false);
    } else {
        fail(s, r, status == 0 ? SLUICE_E_AHEAD : status,
             status == 0 ? "no such offset: it is beyond the end of the shard" : NULL,
             leader_node(s));
    }
}

static void resume_step(void *arg)
{
    struct request *r = arg;
    step(r->shard_at, r, true);
}

bool shard_lags_leader(const struct shard *s)
{
    return s->lane->withdrawn || !s->state.opened || !group_joined(s->group) ||
           group_is_lagging(s->group) || group_contact_age_ms(s->group) > SHARD_STALE_MS;
}

/* Returns true if a follower can serve a NEARBY fetch now. Otherwise it fails or waits. */
static bool check_follower(struct shard *s, struct request *r)
{
    struct fetch *f = &r->u.fetch;
    bool lags = shard_lags_leader(s);
    if (!lags && s->state.next >= f->offset && shard_visible_end(s, r->uncommitted) >= f->min_end) {
        return true;
    }
    uint64_t waited_ms = (env_now_ns(s->lane->env) - r->arrived_ns) / 1000000;
    if (lags || waited_ms >= ZONE_CATCH_UP_MS || !start_waiting(s, r)) {
        fail(s, r, lags ? SLUICE_E_STALE : SLUICE_E_AHEAD,
             "this replica is behind the shard's leader", leader_node(s));
    } else {
        env_timer_start_ms(&f->timer, CATCH_UP_POLL_MS);
    }
    return false;
}

static void step(struct shard *s, struct request *r, bool may_wait)
{
    struct fetch *f = &r->u.fetch;
    end_timer(r); /* whatever follows, the request may be gone after it */
    if (shard_was_cut(s) && shard_shows_closed(s) && f->offset > s->state.next) {
        answer_empty(s, r); /* with its own offset: clients reject a reply that moves them back */
        return;
    }
    if (shard_answer_if_stale(s, r) || !shard_offset_ready(s, f->offset, resume_step, r)) {
        return;
    }
    if (f->mode == SLUICE__READ_MODE__NEARBY && !s->ready && !check_follower(s, r)) {
        return;
    }
    bool lost = shard_position_is_lost(s, f->offset, f->previous_ms);
    if (lost && s->ready) {
        group_fresh_read(s->group, &r->fresh, beyond_confirmed);
        return;
    }
    if (lost && f->offset <= s->state.next) {
        fail(s, r, SLUICE_E_AHEAD, NULL, leader_node(s));
        return;
    }
    uint64_t end = shard_visible_end(s, r->uncommitted);
    struct traffic_user *user = f->offset < end ? shard_quota_user(s, r) : NULL;
    if (user != NULL) {
        f->max_bytes = (uint32_t)traffic_limit_read(user, wanted_bytes(f));
        if (shard_quota_refuses(user, r)) {
            return;
        }
    }
    uint64_t first = shard_first_readable(s);
    if (f->offset < first && shard_compacted_serves(s, r)) {
        start_compacted_read(s, r);
        return;
    }
    if (f->offset < first && f->from_horizon) {
        f->offset = first;
        f->previous_ms = 0;
    }
    if (f->offset < first) {
        fail_expired(s, r, first);
        return;
    }
    if (f->offset < end) {
        start_read(s, r);
        return;
    }
    bool at_closed_end = shard_end_is_final(s, r->uncommitted) && f->offset == s->state.next;
    if (may_wait && f->wait_ms > 0 && !at_closed_end) {
        if (!start_waiting(s, r)) {
            fail(s, r, SLUICE_E_MEMORY, NULL, 0);
        }
        return;
    }
    if (f->offset <= s->state.next) {
        answer_empty(s, r);
    } else if ((s->lane->node->settings.test_disable_server & SERVER_RULE_F28) != 0) {
        fail_expired(s, r, first);
    } else if (s->ready) {
        group_fresh_read(s->group, &r->fresh, beyond_confirmed);
    } else {
        fail(s, r, SLUICE_E_AHEAD, NULL, leader_node(s));
    }
}

static void fresh_confirmed(struct group_fresh *g, int status)
{
    struct request *r = container_of(g, struct request, fresh);
    struct shard *s = r->shard_at;
    if (status == SLUICE_E_NOT_LEADER || status == SLUICE_E_NOT_READY) {
        shard_not_leader(s, r);
    } else if (status != 0) {
        fail(s, r, status, NULL, 0);
    } else {
        step(s, r, true);
    }
}

void shard_fetch(struct shard *s, struct request *r)
{
    r->shard_at = s;
    r->u.fetch.batches = (struct shard_batches){ .shard = s, .room = room, .refused = refused, .done = read_done };
    r->u.fetch.batches.strip_extras = r->strip_extras;
    r->u.fetch.batches.accepts = r->accepts;
    r->u.fetch.batches.uncommitted = r->uncommitted;
    r->u.fetch.batches.remote = r->sender == NULL;
    r->u.fetch.batches.caller = r->caller;
    if (!shard_request_ok(s, r)) {
        return;
    }
    struct fetch *f = &r->u.fetch;
    if (f->shared) {
        if (f->mode == SLUICE__READ_MODE__CHARGE) {
            quota_take(&s->capacity.read_payload, min_u64(f->max_bytes, SHARD_FETCH_BYTES_MAX),
                       env_now_ms(s->lane->env));
            answer_empty(s, r);
            return;
        }
        f->max_records = f->max_records != 0 ? (uint32_t)min_u64(f->max_records, SHARD_SHARED_RECORDS_MAX) : SHARD_SHARED_RECORDS_MAX;
        if (!f->continued && !shard_shared_read_ok(s, r, &s->capacity.read_calls)) {
            return;
        }
    }
    group_note_reader(s->group);
    if (r->u.fetch.fresh && (s->lane->node->settings.test_disable_server & SERVER_RULE_FRESH) == 0) {
        if (!s->ready || s->phase != SHARD_RUNNING) {
            shard_not_leader(s, r);
            return;
        }
        f->tip_ms = tip(s);
        group_fresh_read(s->group, &r->fresh, fresh_confirmed);
        return;
    }
    step(s, r, true);
}

void shard_fetch_wake(struct shard *s)
{
    /* Only those whose record is there; others go on waiting. A waiter that is answered leaves the list, so the next one is taken first. */
    struct request *r, *next;
    LIST_FOREACH_SAFE (r, &s->waiters, u.fetch.waiters, next) {
        uint64_t offset = r->u.fetch.offset, end = shard_visible_end(s, r->uncommitted);
        if (offset < end || (offset == end && shard_end_is_final(s, r->uncommitted))) {
            stop_waiting(s, r);
            step(s, r, true);
        }
    }
}

void shard_fetch_cancel(struct shard *s, uint64_t connection, uint64_t correlation)
{
    struct request *r;
    LIST_FOREACH (r, &s->waiters, u.fetch.waiters) {
        if (r->conn_id == connection && r->correlation == correlation) {
            stop_waiting(s, r);
            end_timer(r);
            shard_batches_end(&r->u.fetch.batches);
            request_drop(r);
            return;
        }
    }
}

void shard_fetch_reject(struct shard *s, int code)
{
    while (!LIST_EMPTY(&s->waiters)) {
        fail(s, LIST_FIRST(&s->waiters), code, NULL, 0);
    }
    shard_batches_reject(s, code);
}
