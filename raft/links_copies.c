/* links_copies.c: see links_copies.h. */
#include "raft/links_copies.h"

#include "raft/links_impl.h"
#include "raft/links_timing.h"

enum {
    PIECE_MS = 3, /* at the current rate; a new entry waits for at most one piece */
    PIECE_BYTES_MIN = 8 << 10,
    WAIT_MAX_US = 50000, /* the rate may change meanwhile */
    URGENT_MARGIN_US = 2000,
    YIELD_MAX_US = 200000, /* routine copies get a piece this often, and so never stall */
    REPORT_NS = 5000000,
    PUTS_FRESH_MS = 500, /* seed-rate applies for this long after a proposal */
    LANE_BURST_US = 8000,
    RECEIVER_US = 3000000, /* a receiver with a slow disk requests its copies in bursts */
    LIMITED_US = 1000000
};

static uint64_t clock_us(const struct links *l)
{
    return env_clock_ns(l->o.env) / 1000;
}

/* ---- reports to the budget ---- */

void links_note_proposal(struct links *l, uint32_t bytes, bool outrun)
{
    l->pacer.proposed_ms = env_now_ms(l->o.env);
    l->pacer.samples.outrun_bytes += outrun ? bytes : 0;
}

void links_note_commit(struct links *l, enum commit_role role, uint64_t since_ns)
{
    struct links_pacer *x = &l->pacer;
    uint64_t now_ns = env_now_ns(l->o.env);
    copy_budget_add_sample(x->budget, &x->samples, role, (now_ns - since_ns) / 1000);
    if (now_ns - x->reported_ns >= REPORT_NS) {
        x->reported_ns = now_ns;
        copy_budget_report(x->budget, &x->samples);
    }
}

void links_copies_note_received(struct links *l, const struct link_message *m)
{
    bool committed = m->type == LINK_APPEND && m->n_entries > 0 && m->d > m->a;
    if (committed || m->type == LINK_SEED_DATA ||
        (m->type == LINK_CHUNK && m->d == LINK_CHANNEL_LARGE)) {
        l->pacer.budget->received_bytes += m->payload_len;
    }
}

unsigned links_copies_states(const struct links *l)
{
    const struct copy_budget *b = l->pacer.budget;
    return (b->delayed ? LINK_COMMITS_DELAYED : 0) |
           (b->limit == COPY_LIMITED_BY_SETTING ? LINK_AT_COPY_RATE : 0);
}

bool links_copies_tick(struct links *l)
{
    struct copy_budget *b = l->pacer.budget;
    copy_budget_report(b, &l->pacer.samples);
    for (unsigned i = 0; i < l->n_peers; i++) {
        const struct links_peer *p = l->peers[i];
        if (p->copies.sent_us != 0 && links_node_is(l, p->node, LINK_COMMITS_DELAYED) &&
            clock_us(l) - p->copies.sent_us < RECEIVER_US) {
            b->receiver_delayed = true;
        }
    }
    if (l->o.lane != 0 || l->o.clocks == NULL) {
        return false;
    }
    unsigned before = links_copies_states(l);
    copy_budget_steer(b, env_now_ms(l->o.env));
    return links_copies_states(l) != before;
}

void links_copies_add_stats(const struct links *l, struct links_stats *out)
{
    const struct links_pacer *x = &l->pacer;
    out->copy_limited_by_seed_rate = x->limited_us != 0 && clock_us(l) - x->limited_us < LIMITED_US;
    if (l->o.lane == 0) {
        out->copy_budget = copy_budget_rate(x->budget);
        out->copy_limited_by_latency = x->budget->limit == COPY_LIMITED_BY_LATENCY;
        out->copy_limited_by_copy_rate = x->budget->limit == COPY_LIMITED_BY_SETTING;
    }
}

/* ---- the queue ---- */

static bool is_copy(const struct link_send *s)
{
    return s->traffic == LINK_CLASS_BACKLOG || s->traffic == LINK_CLASS_SEED;
}

static bool has_backlog(const struct links_peer *p, uint64_t group)
{
    const struct link_send *s = STAILQ_FIRST(&p->copies.queue);
    if (p->copies.backlog_counts[links_counter(group)] == 0) {
        return false;
    }
    while (s != NULL && (s->traffic != LINK_CLASS_BACKLOG || s->message.group != group)) {
        s = STAILQ_NEXT(s, next);
    }
    return s != NULL;
}

/* A record that follows a copy counts as BACKLOG, so it takes no capacity from other groups. */
bool links_copies_push(struct links_peer *p, struct link_send *s)
{
    struct links_copies *c = &p->copies;
    if (is_copy(s)) {
        c->urgencies[s->urgency]++;
        c->backlog_counts[links_counter(s->message.group)] += s->traffic == LINK_CLASS_BACKLOG;
    } else if (s->traffic == LINK_CLASS_LIVE && has_backlog(p, s->message.group)) {
        c->n_followers++;
    } else {
        return false;
    }
    STAILQ_INSERT_TAIL(&c->queue, s, next);
    p->bulk_bytes[is_copy(s) ? s->traffic : LINK_CLASS_BACKLOG] += links_send_size(s);
    return true;
}

static void release_followers(struct links_peer *p, uint64_t group)
{
    struct link_sends kept = STAILQ_HEAD_INITIALIZER(kept);
    for (struct link_send *s; (s = STAILQ_FIRST(&p->copies.queue)) != NULL;) {
        STAILQ_REMOVE_HEAD(&p->copies.queue, next);
        if (is_copy(s) || s->message.group != group) {
            STAILQ_INSERT_TAIL(&kept, s, next);
        } else {
            p->copies.n_followers--;
            p->bulk_bytes[LINK_CLASS_BACKLOG] -= links_send_size(s);
            links_queue_append(p, s);
        }
    }
    STAILQ_CONCAT(&p->copies.queue, &kept);
}

void links_copies_pop(struct links_peer *p)
{
    struct links_copies *c = &p->copies;
    struct link_send *s = STAILQ_FIRST(&c->queue);
    STAILQ_REMOVE_HEAD(&c->queue, next);
    p->bulk_bytes[is_copy(s) ? s->traffic : LINK_CLASS_BACKLOG] -= links_send_size(s);
    c->n_followers -= !is_copy(s);
    c->urgencies[s->urgency] -= is_copy(s);
    if (s->traffic == LINK_CLASS_BACKLOG) {
        c->backlog_counts[links_counter(s->message.group)]--;
        if (c->n_followers > 0 && !has_backlog(p, s->message.group)) {
            release_followers(p, s->message.group);
        }
    }
}

static void expedite(struct links_peer *p, uint64_t group)
{
    if (p == NULL || p->counts[links_counter(group)] == 0) {
        return;
    }
    for (struct link_send *s = STAILQ_FIRST(&p->copies.queue); s != NULL;
         s = STAILQ_NEXT(s, next)) {
        if (is_copy(s) && s->message.group == group) {
            p->copies.urgencies[s->urgency]--;
            s->urgency = LINK_COPY_VITAL;
            p->copies.urgencies[s->urgency]++;
            links_peer_wake(p);
        }
    }
}

void links_expedite_copies(struct links *l, uint32_t node, uint64_t group)
{
    for (unsigned i = 0; i < l->n_peers; i++) {
        if (node == 0 || l->peers[i]->node == node) {
            expedite(l->peers[i], group);
        }
    }
}

/* ---- pacing ---- */

/* The peers take turns, because the first one that is woken gets the next piece. */
static void wake_peers(struct env_timer *t)
{
    struct links *l = container_of(t, struct links, pacer.timer);
    l->pacer.wake_us = 0;
    unsigned first = 0;
    while (first < l->n_peers && l->peers[first]->node <= l->pacer.served_node) {
        first++;
    }
    for (unsigned i = 0; i < l->n_peers; i++) {
        struct links_peer *p = l->peers[(first + i) % l->n_peers];
        if (!STAILQ_EMPTY(&p->copies.queue)) {
            links_peer_wake(p);
        }
    }
}

int links_copies_init(struct links *l)
{
    l->pacer.budget = l->o.clocks != NULL ? &l->o.clocks->copy_budget : &l->pacer.own_budget;
    return env_timer_init(l->o.env, &l->pacer.timer, wake_peers);
}

/* Returns the limit that seed-rate puts on the record, or 0. */
static uint64_t lane_rate(const struct links *l, const struct link_send *s)
{
    bool takes_puts =
        l->pacer.proposed_ms != 0 && env_now_ms(l->o.env) - l->pacer.proposed_ms < PUTS_FRESH_MS;
    return s->traffic == LINK_CLASS_SEED && takes_puts && l->o.seed_bytes_per_s != 0
               ? max_u64(l->o.seed_bytes_per_s, COPY_LIMIT_MIN)
               : 0;
}

static bool is_exempt(const struct links_peer *p)
{
    return p->copies.urgencies[LINK_COPY_VITAL] > 0 || !is_copy(STAILQ_FIRST(&p->copies.queue));
}

/* Returns the microseconds for which the peer's next piece must wait. */
static uint64_t piece_wait_us(struct links_peer *p, uint64_t now_us)
{
    struct links_pacer *x = &p->links->pacer;
    struct copy_budget *b = x->budget;
    if (lane_rate(p->links, STAILQ_FIRST(&p->copies.queue)) != 0 && x->lane_due_us > now_us) {
        x->limited_us = now_us;
        return x->lane_due_us - now_us;
    }
    uint64_t wait_us = copy_budget_wait_us(b, x->ticket, now_us), until_us = b->urgent_until_us;
    if (p->copies.urgencies[LINK_COPY_URGENT] > 0) {
        uint64_t own_us = now_us + min_u64(wait_us, WAIT_MAX_US) + URGENT_MARGIN_US;
        if (wait_us > 0 && own_us > until_us) {
            b->urgent_until_us = own_us;
        }
    } else if (until_us > now_us && now_us - p->copies.sent_us < YIELD_MAX_US) {
        return max_u64(wait_us, until_us - now_us);
    }
    return wait_us;
}

size_t links_copies_allowance(struct links_peer *p)
{
    struct links *l = p->links;
    struct links_pacer *x = &l->pacer;
    uint64_t lane = lane_rate(l, STAILQ_FIRST(&p->copies.queue));
    uint64_t node = copy_budget_rate(x->budget);
    uint64_t rate = lane == 0 || node == 0 ? lane + node : min_u64(lane, node);
    if (rate == 0 || is_exempt(p)) {
        return SIZE_MAX;
    }
    uint64_t now_us = clock_us(l), wait_us = min_u64(piece_wait_us(p, now_us), WAIT_MAX_US);
    if (wait_us == 0) {
        return max_u64(rate / 1000 * PIECE_MS, PIECE_BYTES_MIN);
    }
    if (x->wake_us == 0 || now_us + wait_us < x->wake_us) {
        x->wake_us = now_us + wait_us;
        env_timer_start_ns(&x->timer, wait_us * 1000);
    }
    return 0;
}

void links_copies_charge(struct links_peer *p, size_t bytes)
{
    struct links *l = p->links;
    struct links_pacer *x = &l->pacer;
    const struct link_send *s = STAILQ_FIRST(&p->copies.queue);
    if (!is_copy(s)) {
        return;
    }
    l->stats.copy_bytes += bytes;
    x->budget->sent_bytes += bytes;
    if (is_exempt(p)) {
        return;
    }
    uint64_t now_us = clock_us(l), lane = lane_rate(l, s);
    x->ticket = copy_budget_charge(x->budget, bytes);
    x->served_node = p->node;
    p->copies.sent_us = now_us;
    if (lane != 0) {
        uint64_t begin_us = max_u64(x->lane_due_us, now_us - min_u64(now_us, LANE_BURST_US));
        x->lane_due_us = begin_us + bytes * 1000000 / lane;
    }
}
