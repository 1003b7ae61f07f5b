/* seed_queue.c: see seed_queue.h.
 *
 * Each source node has a window of requested bytes. It grows while responses take little longer
 * than the quickest one did, and shrinks when they begin to queue, whether in the network or at the
 * source's disk. The link therefore stays busy, and new records do not wait long behind old ones.
 * Lanes need no coordination, because those that share a port see the same delay. */
#include "raft/seed_queue.h"

#include <stdlib.h>

#include "raft/group_impl.h"
#include "raft/links_copies.h"

enum {
    REQUEST_BYTES_MIN = 128 << 10,
    REQUESTS_MIN = 2, /* so that one is read while another is sent, however large the batches */
    REQUESTS_PER_WINDOW = 4,
    REQUESTS_MAX = 32,
    WINDOW_MIN = REQUESTS_MIN * REQUEST_BYTES_MIN,
    WINDOW_MAX = 8 * GROUP_SEED_BYTES,
    LANE_WRITING_MAX = 8 * GROUP_SEED_BYTES,
    QUEUE_DELAY_MS = 100,
    TARGET_LATENCY_MAX_MS = 500,
    OVERTAKEN_MS = 1000,
    OTHER_LANE_FACTOR = 10, /* lengthens the timeout while a response may wait on another lane */
    LATENCY_MAX_MS = 15000,
    FORGET_MS = 10000 /* an unused source starts again with the smallest window */
};

struct seed_source {
    SLIST_ENTRY(seed_source) others;
    uint32_t node;
    TAILQ_HEAD(, seed_request) waiting; /* by rank */
    TAILQ_HEAD(, seed_request) sent;    /* the oldest first */
    unsigned n_sent;
    uint64_t expected_bytes, window_bytes;
    uint64_t base_latency_ms, latency_ms; /* of the quickest response, and of the last one */
    uint64_t used_ms;
};

static struct seed_source *find_or_add_source(struct groups *gs, uint32_t node)
{
    struct seed_source *s = SLIST_FIRST(&gs->seeds.sources);
    while (s != NULL && s->node != node) {
        s = SLIST_NEXT(s, others);
    }
    if (s == NULL) {
        s = xmalloc(sizeof *s);
        *s = (struct seed_source){.node = node, .window_bytes = WINDOW_MIN};
        TAILQ_INIT(&s->waiting);
        TAILQ_INIT(&s->sent);
        SLIST_INSERT_HEAD(&gs->seeds.sources, s, others);
    }
    s->used_ms = env_now_ms(gs->o.env);
    return s;
}

void seed_queue_add(struct groups *gs, struct seed_request *r, uint32_t node)
{
    sluice_assert(r->state == SEED_IDLE);
    r->state = SEED_WAITING;
    r->source = find_or_add_source(gs, node);
    struct seed_request *next = TAILQ_FIRST(&r->source->waiting);
    while (next != NULL && next->rank < r->rank) {
        next = TAILQ_NEXT(next, others);
    }
    if (next != NULL) {
        TAILQ_INSERT_BEFORE(next, r, others);
    } else {
        TAILQ_INSERT_TAIL(&r->source->waiting, r, others);
    }
}

void seed_queue_cancel(struct seed_request *r)
{
    struct seed_source *s = r->source;
    if (r->state == SEED_WAITING) {
        TAILQ_REMOVE(&s->waiting, r, others);
    } else if (r->state == SEED_SENT) {
        TAILQ_REMOVE(&s->sent, r, others);
        s->n_sent--;
        s->expected_bytes -= r->expected_bytes;
    }
    r->state = SEED_IDLE;
    r->source = NULL;
}

/* ---- the window ---- */

static void shrink_window(struct seed_source *s, uint64_t bytes)
{
    s->window_bytes -= min_u64(bytes, s->window_bytes - WINDOW_MIN);
}

/* In one round trip, the window doubles or halves. */
static void adapt_window(struct seed_source *s, uint32_t bytes)
{
    /* A delay that remains at the smallest window has another cause, such as a busy disk. */
    if (s->window_bytes == WINDOW_MIN || s->latency_ms < s->base_latency_ms) {
        s->base_latency_ms = s->latency_ms;
    }
    if (s->latency_ms <= min_u64(2 * s->base_latency_ms + QUEUE_DELAY_MS, TARGET_LATENCY_MAX_MS)) {
        s->window_bytes = min_u64(s->window_bytes + bytes, WINDOW_MAX);
    } else {
        shrink_window(s, bytes / 2);
    }
}

void seed_queue_complete(struct groups *gs, struct seed_request *r, uint32_t bytes)
{
    sluice_assert(r->state == SEED_SENT);
    struct seed_source *s = r->source;
    seed_queue_cancel(r);
    if (bytes == 0) {
        return;
    }
    r->expected_bytes = bytes;
    s->latency_ms = min_u64(env_now_ms(gs->o.env) - r->sent_ms, LATENCY_MAX_MS);
    adapt_window(s, bytes);
    for (struct seed_request *o = TAILQ_FIRST(&s->sent); o != NULL; o = TAILQ_NEXT(o, others)) {
        o->overtaken |= o->sent_ms + OVERTAKEN_MS < r->sent_ms;
        o->idle_ms = o->overtaken ? o->idle_ms : 0;
    }
}

void seed_queue_note_late(struct groups *gs, uint32_t node)
{
    struct seed_source *s = find_or_add_source(gs, node);
    s->latency_ms = min_u64(2 * s->latency_ms + GROUP_SEED_RETRY_MS, LATENCY_MAX_MS);
}

/* ---- admission ---- */

/* Returns true if a shard that is closer to losing its majority than `r` waits for any source. */
static bool must_yield(const struct seed_queue *q, const struct seed_request *r)
{
    for (struct seed_source *s = SLIST_FIRST(&q->sources); s != NULL; s = SLIST_NEXT(s, others)) {
        const struct seed_request *first = TAILQ_FIRST(&s->waiting);
        if (first != NULL && catch_up_safety(first->rank) < catch_up_safety(r->rank)) {
            return true;
        }
    }
    return false;
}

static bool may_send(const struct seed_queue *q, const struct seed_request *r)
{
    const struct seed_source *s = r->source;
    if (q->writing_bytes >= LANE_WRITING_MAX || (s->n_sent > 0 && must_yield(q, r))) {
        return false;
    }
    return s->n_sent < REQUESTS_MIN ||
           (s->n_sent < REQUESTS_MAX && s->expected_bytes < s->window_bytes);
}

static void send_request(struct seed_request *r, uint64_t now_ms)
{
    struct seed_source *s = r->source;
    uint64_t share = max_u64(s->window_bytes / REQUESTS_PER_WINDOW, REQUEST_BYTES_MIN);
    uint32_t bytes = (uint32_t)min_u64(share, GROUP_SEED_BYTES);
    TAILQ_REMOVE(&s->waiting, r, others);
    TAILQ_INSERT_TAIL(&s->sent, r, others);
    r->state = SEED_SENT;
    r->expected_bytes = r->expected_bytes != 0 ? r->expected_bytes : bytes;
    r->sent_ms = now_ms;
    r->idle_ms = 0;
    r->overtaken = false;
    s->n_sent++;
    s->expected_bytes += r->expected_bytes;
    r->send(r, bytes);
}

void seed_queue_admit(struct groups *gs)
{
    struct seed_queue *q = &gs->seeds;
    for (struct seed_source *s = SLIST_FIRST(&q->sources); s != NULL; s = SLIST_NEXT(s, others)) {
        while (!TAILQ_EMPTY(&s->waiting) && may_send(q, TAILQ_FIRST(&s->waiting))) {
            send_request(TAILQ_FIRST(&s->waiting), env_now_ms(gs->o.env));
        }
    }
}

/* ---- lost requests ---- */

/* Time is counted in ticks, so a pause of this process makes no request expire. */
static void expire_requests(struct groups *gs, struct seed_source *s)
{
    bool up = links_peer_up(gs->links, s->node);
    bool in_transit = links_is_delivering(gs->links, s->node, LINK_CLASS_SEED);
    bool elsewhere = links_node_is_seeding(gs->links, s->node);
    unsigned idle_ms = in_transit ? 0 : gs->tick_ms / (elsewhere ? OTHER_LANE_FACTOR : 1);
    for (struct seed_request *r = TAILQ_FIRST(&s->sent), *next; r != NULL; r = next) {
        next = TAILQ_NEXT(r, others);
        r->idle_ms += r->overtaken ? gs->tick_ms : idle_ms;
        if (!up || r->idle_ms > GROUP_SEED_RETRY_MS + 2 * s->latency_ms) {
            shrink_window(s, r->expected_bytes);
            seed_queue_cancel(r);
            r->lost(r);
        }
    }
}

void seed_queue_tick(struct groups *gs)
{
    for (struct seed_source **at = &SLIST_FIRST(&gs->seeds.sources); *at != NULL;) {
        struct seed_source *s = *at;
        expire_requests(gs, s);
        if (s->n_sent == 0 && TAILQ_EMPTY(&s->waiting) &&
            env_now_ms(gs->o.env) - s->used_ms > FORGET_MS) {
            *at = SLIST_NEXT(s, others);
            free(s);
        } else {
            at = &SLIST_NEXT(s, others);
        }
    }
    seed_queue_admit(gs);
}

void seed_queue_deinit(struct seed_queue *q)
{
    while (!SLIST_EMPTY(&q->sources)) {
        struct seed_source *s = SLIST_FIRST(&q->sources);
        SLIST_REMOVE_HEAD(&q->sources, others);
        free(s);
    }
}
