/* group_stall.c: see group_stall.h. Also measures how far a follower lags behind (F28). */
#include "raft/group_stall.h"

#include "group_impl.h"
#include "links_impl.h"
#include "raft/links_timing.h"

enum {
    DEFER_MS = 500,
    DEFERRALS_MAX = 10, /* the fit voters may be unable to reach each other */
    YIELDS_MAX = 2,
    HELD_MAX = 16,
    HELD_FLUSH_MS = 1000,
    LAG_MIN_MS = 1000,
    LAG_HEARTBEATS = 4,
    OUT_OF_SYNC_MS = 10000
};

/* ---- delays ---- */

static uint64_t *delay_slot(struct links_clocks *shared, uint32_t node)
{
    return &shared->delays[node % ARRAY_LEN(shared->delays)];
}

void links_set_delay(struct links_clocks *shared, uint64_t delay_ms)
{
    __atomic_store_n(&shared->own_delay_ms, (uint32_t)min_u64(delay_ms, UINT32_MAX),
                     __ATOMIC_RELAXED);
}

uint64_t links_own_delay(const struct links *l)
{
    return l->o.clocks != NULL ? __atomic_load_n(&l->o.clocks->own_delay_ms, __ATOMIC_RELAXED) : 0;
}

void links_note_delay(const struct links_peer *p, uint64_t delay_ms)
{
    if (p->links->o.clocks != NULL) {
        __atomic_store_n(delay_slot(p->links->o.clocks, p->node),
                         (uint64_t)p->node << 32 | min_u64(delay_ms, UINT32_MAX), __ATOMIC_RELAXED);
    }
}

uint64_t groups_node_delay_ms(const struct groups *gs, uint32_t node)
{
    if (node == gs->o.node_id) {
        return links_own_delay(gs->links);
    }
    if (gs->o.clocks == NULL) {
        return 0;
    }
    uint64_t slot = __atomic_load_n(delay_slot(gs->o.clocks, node), __ATOMIC_RELAXED);
    return slot >> 32 == node ? (uint32_t)slot : 0;
}

uint64_t groups_peer_delay_ms(const struct groups *gs)
{
    uint64_t longest_ms = 0;
    for (uint32_t node = 0; (node = links_next_up(gs->links, node)) != 0;) {
        longest_ms = max_u64(longest_ms, groups_node_delay_ms(gs, node));
    }
    return longest_ms;
}

static bool peer_is_fit(const struct groups *gs, uint32_t node, uint64_t fit_below_ms)
{
    uint64_t delay_ms = groups_node_delay_ms(gs, node);
    return links_peer_up(gs->links, node) && delay_ms < fit_below_ms;
}

bool groups_have_fit_peer(const struct groups *gs, uint64_t fit_below_ms)
{
    uint32_t node = links_next_up(gs->links, 0);
    while (node != 0 && !peer_is_fit(gs, node, fit_below_ms)) {
        node = links_next_up(gs->links, node);
    }
    return node != 0;
}

bool groups_liveness_is_outdated(const struct groups *gs)
{
    const struct links *l = gs->links;
    uint64_t now = env_now_ns(l->o.env);
    uint64_t detection_ns = ((uint64_t)l->o.silence_ms + 2 * (uint64_t)l->o.liveness_ms) * 1000000;
    return l->n_peers > 0 && (now - l->tick_ns > detection_ns ||
                              (l->resumed_ns != 0 && now - l->resumed_ns < detection_ns));
}

uint64_t groups_seeded_bytes(const struct groups *gs)
{
    return gs->stats.seeded_bytes;
}

/* ---- withdrawal ---- */

static bool is_fit_voter(const struct group *g, const struct raft_server *s)
{
    const struct groups *gs = g->gs;
    uint32_t node = raft_id_node(s->id);
    if (s->role != RAFT_VOTER || s->id == g->raft_id) {
        return false;
    }
    return gs->withdrawal.fit_below_ms != 0
               ? peer_is_fit(gs, node, gs->withdrawal.fit_below_ms)
               : links_peer_up(gs->links, node) && !links_node_is(gs->links, node, LINK_UNFIT);
}

/* Returns true if one of the fit voters could be elected. */
static bool others_can_lead(const struct group *g)
{
    bool self;
    unsigned voters = group_voters(g, &self), fit = 0;
    for (unsigned i = 0; i < g->raft.configuration.n; i++) {
        fit += is_fit_voter(g, &g->raft.configuration.servers[i]);
    }
    return fit > 0 && 2 * (fit + (self && !g->gs->withdrawal.writes_hang)) > voters;
}

/* Returns the fit voter that has most of the log, or 0 if all are far behind. */
static uint64_t choose_successor(struct group *g)
{
    uint64_t best = 0, best_match = 0;
    for (unsigned i = 0; i < g->raft.configuration.n; i++) {
        const struct raft_server *s = &g->raft.configuration.servers[i];
        uint64_t match = g->raft.leader_state.progress[i].match_index;
        if (is_fit_voter(g, s) && match > best_match &&
            !group_far_behind(g, group_peer(g, s->id))) {
            best = s->id;
            best_match = match;
        }
    }
    return best;
}

/* libraft has no call for this, but steps down when it finds that it has lost its quorum. */
static void step_down(struct group *g)
{
    group_enter(g);
    for (unsigned i = 0; i < g->raft.configuration.n; i++) {
        g->raft.leader_state.progress[i].recent_recv = false;
    }
    g->raft.election_timer_start = group_now(g) - g->election_ms;
    group_tick(g);
    group_leave(g);
}

static bool transfer_to_successor(struct group *g)
{
    uint64_t successor = choose_successor(g);
    bool begun = successor != 0 && group_transfer(g, successor, NULL, NULL) == 0;
    g->transfer_term = begun ? g->raft.current_term : g->transfer_term;
    return begun;
}

/* A transfer takes milliseconds, and changes nothing if it fails. A leader that cannot write
 * commits nothing (R2), so it steps down if a transfer has failed or cannot start. */
static void give_up_leadership(struct group *g)
{
    bool writes_hang = g->gs->withdrawal.writes_hang;
    bool has_failed = writes_hang && g->transfer_term == g->raft.current_term;
    if ((has_failed || !transfer_to_successor(g)) && writes_hang) {
        step_down(g);
    }
}

/* Returns true if the other voters can elect a leader although this one has the longest log. */
static bool others_have_majority(const struct group *g)
{
    bool self;
    unsigned up = 0;
    for (unsigned i = 0; i < g->raft.configuration.n; i++) {
        const struct raft_server *s = &g->raft.configuration.servers[i];
        up += s->role == RAFT_VOTER && links_peer_up(g->gs->links, raft_id_node(s->id));
    }
    return 2 * up > group_voters(g, &self);
}

void groups_withdraw(struct groups *gs, struct groups_withdrawal w)
{
    gs->withdrawal = w;
    uint64_t cursor = 0;
    for (struct group *g; (g = groups_next(gs, &cursor)) != NULL;) {
        if ((w.fit_below_ms == 0 && !w.yields) || group_leader(g) != 0) {
            g->deferrals = 0;
        }
        if (group_role(g) != GROUP_LEADER || g->transfer != NULL) {
            continue;
        }
        if (w.fit_below_ms != 0 && others_can_lead(g)) {
            give_up_leadership(g);
        } else if (w.congested && g->transfer_term == g->raft.current_term &&
                   others_have_majority(g)) {
            step_down(g);
        } else if (w.fit_below_ms == 0 && w.hands_over) {
            transfer_to_successor(g);
        }
    }
}

unsigned group_defer_campaign(struct group *g)
{
    const struct groups_withdrawal *w = &g->gs->withdrawal;
    bool defers = w->fit_below_ms != 0
                      ? others_can_lead(g) && (w->writes_hang || g->deferrals < DEFERRALS_MAX)
                      : w->yields && others_have_majority(g) && g->deferrals < YIELDS_MAX;
    if (!defers) {
        return 0;
    }
    g->deferrals++;
    return DEFER_MS;
}

bool group_holds_too_many(const struct group *g)
{
    unsigned n = 0;
    const struct outgoing *o = STAILQ_FIRST(&g->held);
    for (; o != NULL && n < HELD_MAX; o = STAILQ_NEXT(o, next)) {
        n++;
    }
    return n == HELD_MAX && journal_flush_ns(g->gs->o.journal) / 1000000 >= HELD_FLUSH_MS;
}

/* ---- lag ---- */

bool group_lacks_commits(const struct group *g, uint64_t *applied)
{
    *applied = g->raft.last_applied;
    return !group_leads(g) && *applied < g->leader_commit;
}

static uint64_t lag_limit_ms(const struct group *g)
{
    return max_u64(LAG_MIN_MS, LAG_HEARTBEATS * (uint64_t)g->heartbeat_ms);
}

static void track_peer_lag(const struct group *g, struct peer *p, uint64_t now)
{
    bool late = now - p->awaited_ms > lag_limit_ms(g);
    if (p->ack < p->awaited) {
        p->lagging |= late;
        p->in_sync_ms = links_peer_up(g->gs->links, raft_id_node(p->id)) ? p->in_sync_ms : 0;
        return;
    }
    p->lagging &= late;
    p->in_sync_ms = !p->lagging && p->awaited != 0 ? now : p->in_sync_ms;
    p->awaited = g->raft.commit_index;
    p->awaited_ms = now;
}

/* As in Kafka, a busy follower may lag for a while, but one that was away has to catch up. */
bool group_peer_is_out_of_sync(const struct group *g, const struct peer *p)
{
    return p->lagging && p->ack < g->raft.commit_index &&
           (p->in_sync_ms == 0 || group_now(g) - p->in_sync_ms > OUT_OF_SYNC_MS);
}

bool group_is_lagging(const struct group *g)
{
    /* A report expires instead of being withdrawn, because heartbeats overtake entries. */
    return group_contact_age_ms(g) > lag_limit_ms(g) ||
           (g->lag_reported_ms != 0 && group_now(g) - g->lag_reported_ms <= 2 * lag_limit_ms(g));
}

/* A busy follower always lacks the latest commits. It therefore aims at one commit index at a time,
 * and on reaching it is as current as the leader was when it sent that index. */
void group_track_lag(struct group *g, uint64_t now)
{
    for (unsigned i = 0; i < g->n_peers && group_leads(g); i++) {
        track_peer_lag(g, &g->peers[i], now);
    }
    uint64_t applied;
    if (!group_lacks_commits(g, &applied)) {
        g->lacks_to = 0;
        g->current_ms = group_leads(g) ? now : max_u64(g->current_ms, g->contact_ms);
        return;
    }
    g->lacks_to = min_u64(g->lacks_to, g->leader_commit); /* a new leader may know of less */
    if (applied >= g->lacks_to) {
        g->current_ms = g->lacks_to != 0 ? g->lacks_ms : g->current_ms;
        g->lacks_to = g->leader_commit;
        g->lacks_ms = now;
    }
}

uint64_t group_lag_ms(const struct group *g)
{
    uint64_t applied;
    if (!group_lacks_commits(g, &applied)) {
        return 0;
    }
    uint64_t current_ms = g->lacks_to != 0 && applied >= g->lacks_to ? g->lacks_ms : g->current_ms;
    if (current_ms == 0 && g->tail_found > 1) {
        return UINT32_MAX; /* it has not been current since a restart */
    }
    return group_now(g) - max_u64(current_ms, g->opened_ms);
}
