/* group_defer.c: see group_defer.h. */
#include "raft/group_defer.h"

#include "raft/group_impl.h"
#include "raft/links_impl.h"

enum {
    WINDOW_NS = 200 * 1000000,
    OVERLAPS_MIN = 20,
    ENTRY_BYTES_MAX = 12 << 10, /* a larger one costs more than its frame and its flush */
    LAG_ENTRIES_MAX = 32,       /* the controller must still regard the follower as caught up */
    SMOOTHING = 8,
    UNREAD_COMMIT_MS = 25
};

static uint64_t window_age_ns(const struct groups *gs)
{
    return env_now_ns(gs->o.env) - gs->defer.window_ns;
}

bool groups_defer_is_active(const struct groups *gs)
{
    return gs->defer.active && window_age_ns(gs) < 2 * (uint64_t)WINDOW_NS;
}

void groups_defer_note_proposal(struct groups *gs)
{
    struct groups_defer *d = &gs->defer;
    struct flush_budget *node = gs->flushes.node;
    if (window_age_ns(gs) >= WINDOW_NS) {
        uint64_t overlaps = node->overlaps;
        d->active =
            overlaps - d->overlaps >= OVERLAPS_MIN && window_age_ns(gs) < 2 * (uint64_t)WINDOW_NS;
        d->overlaps = overlaps;
        d->window_ns = env_now_ns(gs->o.env);
    }
    if (node->in_flight > 0) {
        node->overlaps++;
    }
}

unsigned groups_pace_ms(const struct groups *gs)
{
    return flush_share_pace_ms(&gs->flushes);
}

static struct links_peer *link_of(const struct group *g, const struct peer *p)
{
    return links_peer_find(g->gs->links, raft_id_node(p->id));
}

static uint64_t waited_ns(const struct group *g, const struct peer *p)
{
    return p->defer.timed_index != 0 ? env_now_ns(g->gs->o.env) - p->defer.timed_ns : 0;
}

/* Returns true if the follower is a voter that should acknowledge `index` within the limit. */
static bool is_quicker(const struct group *g, const struct peer *p, uint64_t index,
                       uint64_t limit_ns)
{
    const struct links_peer *link = link_of(g, p);
    if (link == NULL || !link->up || link->ack_ns == 0 || link->ack_ns >= limit_ns ||
        waited_ns(g, p) > 2 * limit_ns) {
        return false;
    }
    const struct raft_server *s = group_server(g, p->id, NULL);
    return s != NULL && s->role == RAFT_VOTER && p->flow.matched && !p->full && !p->lagging &&
           p->sent_end + 1 >= index;
}

static bool has_quicker_quorum(const struct group *g, const struct peer *p, uint64_t index)
{
    const struct links_peer *link = link_of(g, p);
    unsigned quicker = 0;
    for (unsigned i = 0; link != NULL && i < g->n_peers; i++) {
        quicker += is_quicker(g, &g->peers[i], index, link->ack_ns);
    }
    bool self;
    unsigned voters = group_voters(g, &self);
    return 2 * (quicker + self) > voters;
}

static bool is_small_new_batch(const struct group *g, uint64_t index)
{
    const struct slot *slot = group_log_at(&g->log, index);
    return index == group_log_last(&g->log) && slot != NULL && slot->count > 0 &&
           slot->place.len <= ENTRY_BYTES_MAX;
}

bool group_defer_entries(struct group *g, struct peer *p, uint64_t first, uint64_t last)
{
    if (!groups_defer_is_active(g->gs) || !is_small_new_batch(g, first)) {
        return false;
    }
    /* The first turn of each window defers nothing, and so measures every follower. */
    if (window_age_ns(g->gs) > 0 && group_defer_commit(g, p) &&
        p->ack + LAG_ENTRIES_MAX >= g->raft.commit_index && has_quicker_quorum(g, p, first)) {
        return true;
    }
    if (p->defer.timed_index == 0) {
        p->defer.timed_index = last;
        p->defer.timed_ns = env_now_ns(g->gs->o.env);
    }
    return false;
}

void group_defer_note_ack(struct group *g, struct peer *p)
{
    if (p->defer.timed_index == 0 || p->ack < p->defer.timed_index) {
        return;
    }
    struct links_peer *link = link_of(g, p);
    uint64_t ns = waited_ns(g, p), sent_ns = p->defer.timed_ns;
    p->defer.timed_index = 0;
    if (link == NULL || sent_ns <= link->timed_ns) {
        return; /* the entries of one frame are one sample */
    }
    link->timed_ns = sent_ns;
    /* A single stall must not hand the quorum to a distant node, or keep it there. */
    uint64_t mean_ns = link->ack_ns == 0 ? ns : min_u64(link->ack_ns, 4 * ns);
    link->ack_ns = (mean_ns * (SMOOTHING - 1) + min_u64(ns, 2 * mean_ns)) / SMOOTHING;
}

bool group_defer_commit(const struct group *g, const struct peer *p)
{
    return p->defer.allowed && g->transfer == NULL && g->change == NULL &&
           groups_defer_is_active(g->gs) && is_small_new_batch(g, group_log_last(&g->log));
}

unsigned group_defer_commit_ms(const struct group *g)
{
    for (unsigned i = 0; i < g->n_peers; i++) {
        const struct peer *p = &g->peers[i];
        if (p->id != g->raft_id && !group_defer_commit(g, p)) {
            return GROUP_COMMIT_MS;
        }
    }
    return UNREAD_COMMIT_MS;
}
