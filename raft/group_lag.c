/* group_lag.c: replicas that live but fall behind the leader.
 *
 * - What a live replica lacks stays in the leader's memory, so that it follows by entries and needs no snapshot.
 * - If it lacks more than lag_bytes, puts wait until it has taken a part of that: all go on at its pace.
 * - That has a bound. Time counts in which puts wait and everything else is committed. A replica that takes nothing for LAG_STUCK_MS of it, or costs more than half of LAG_PERIOD_MS
 *   (so the others could take more than twice as much), is given up for LAG_AGAIN_MS, each time for longer: nobody waits for it, no log is kept for it, and it goes on by snapshots.
 * - A replica that comes back by a snapshot gets what it lacked when that was offered. What is written meanwhile is the next round. On busy disks the rounds would never get shorter:
 *   from the second on, puts bring no more than three quarters of what the replica is given, unless that little fits into the log. The same bound holds.
 *
 * All groups share the memory for logs: each lagging one may hold as much as is still free of the half in which memory is not short (dynamic thresholds; Choudhury and Hahne, "Dynamic
 * queue length thresholds for shared-memory packet switches", 1998). */
#include "group_impl.h"
#include "proto/util/backoff.h"

enum {
    LAG_STUCK_MS = 1000,
    LAG_PERIOD_MS = 10000,
    LAG_AGAIN_MS = 60000, LAG_AGAIN_DOUBLED = 4, /* 16 minutes at most */
    LAG_ENTRIES = 3 * GROUP_SNAPSHOT_ENTRIES, /* however small they are: libraft looks at each of them when it sends */
    LAG_STEP = 16                             /* puts go on when a 16th of the limit was taken */
};

static uint64_t limit(const struct group *g)
{
    const struct groups *gs = g->gs;
    uint64_t half = gs->o.memory_max / 2, left = half > gs->log_bytes ? half - gs->log_bytes : 0;
    return max_u64(min_u64(gs->o.lag_bytes, left), gs->o.in_flight_bytes);
}

/* One that was not heard yet in this term may need all that is here. */
uint64_t group_lacks(const struct group *g, const struct peer *p) { return group_log_bytes_to(&g->log, UINT64_MAX) - (p->ack == 0 ? g->log.base_bytes : p->ack_at); }

static bool given_up(const struct group *g, const struct peer *p)
{
    return p->times_given_up > 0 &&
           group_now(g) - p->given_up_ms < backoff_delay(LAG_AGAIN_MS,
                                                         LAG_AGAIN_MS << LAG_AGAIN_DOUBLED,
                                                         p->times_given_up - 1);
}

/* No farther than any busy follower. */
static bool caught_up(const struct group *g, const struct peer *p)
{
    return p->ack + 1 >= g->log.first && group_lacks(g, p) <= max_u64(limit(g) / LAG_STEP, 2 * (uint64_t)g->gs->o.in_flight_bytes);
}

/* It lives, has room on its disk and can go on by the log. */
static bool follows(struct group *g, unsigned at, struct peer **p)
{
    const struct raft_server *s = &g->raft.configuration.servers[at];
    if (s->id == g->raft_id || s->role == RAFT_SPARE || g->raft.leader_state.progress[at].state == PROGRESS_SNAPSHOT) {
        return false;
    }
    *p = group_peer(g, s->id);
    return !(*p)->full && !given_up(g, *p) && ((*p)->ack == 0 || (*p)->ack + 1 >= g->log.first) && links_peer_up(g->gs->links, raft_id_node(s->id));
}

/* It comes back by snapshots that this leader gives, and not for the first time. */
static bool returns(struct group *g, unsigned at, struct peer **p)
{
    const struct raft_server *s = &g->raft.configuration.servers[at];
    if (g->raft.leader_state.progress[at].state != PROGRESS_SNAPSHOT) {
        return false;
    }
    *p = group_peer(g, s->id);
    return !given_up(g, *p) && (*p)->rounds > 1 && (*p)->given_bytes > 0 && links_peer_up(g->gs->links, raft_id_node(s->id));
}

struct bound { uint64_t bytes, entries; };

static bool too_far(struct group *g, unsigned at, struct bound most, struct peer **p)
{
    uint64_t end = group_log_bytes_to(&g->log, UINT64_MAX);
    if (returns(g, at, p)) {
        return end - (*p)->offered_at > max_u64(most.bytes / 2, (*p)->given_bytes / 4 * 3);
    }
    return follows(g, at, p) && (group_lacks(g, *p) > most.bytes || group_log_last(&g->log) - max_u64((*p)->ack, g->log.first - 1) > most.entries);
}

static bool any_too_far(struct group *g, struct bound most)
{
    struct peer *p;
    bool any = false;
    for (unsigned i = 0; i < g->raft.configuration.n && !any; i++) {
        any = too_far(g, i, most, &p);
    }
    return any;
}

uint64_t group_lag(struct group *g)
{
    struct peer *p;
    uint64_t most = 0;
    for (unsigned i = 0; group_leads(g) && g->raft.leader_state.progress != NULL && i < g->raft.configuration.n; i++) {
        most = follows(g, i, &p) ? max_u64(most, group_lacks(g, p)) : most;
    }
    return most;
}

bool group_all_have_all(struct group *g)
{
    bool all = true;
    for (unsigned i = 0; i < g->raft.configuration.n && all; i++) {
        uint64_t id = g->raft.configuration.servers[i].id;
        all = id == g->raft_id || group_peer(g, id)->ack == group_log_last(&g->log);
    }
    return all;
}

bool group_far_behind(const struct group *g, const struct peer *p) { return (p->times_given_up > 0 || p->rounds > 0) && !caught_up(g, p); }

bool group_puts_wait(struct group *g)
{
    struct bound most = {limit(g), LAG_ENTRIES};
    bool near = group_log_bytes_to(&g->log, UINT64_MAX) - g->log.base_bytes <= most.bytes && g->log.n <= most.entries; /* all that it has */
    if (g->lag.waits || !group_ready(g) || g->gs->o.lag_bytes == 0 || (near && !g->lag.returns)) {
        return g->lag.waits;
    }
    if (any_too_far(g, most)) {
        g->lag.waits = true;
        g->lag.looked_ms = group_now(g);
        g->lag.alone = g->in_flight == 0;
    }
    return g->lag.waits;
}

static void give_up(struct group *g, struct peer *p)
{
    p->given_up_ms = group_now(g);
    p->times_given_up++;
    p->held_ms = p->stuck_ms = 0;
    g->gs->stats.given_up++;
    groups_log(g, "replica %llx takes entries too slowly: puts do not wait for it any more, and it goes on by snapshots", (unsigned long long)p->id);
}

/* The time since the last look goes to those that are waited for. */
static void charge(struct group *g, struct bound most)
{
    uint64_t now = group_now(g), waited = g->lag.alone ? now - g->lag.looked_ms : 0;
    bool again = now - g->lag.period_ms >= LAG_PERIOD_MS;
    struct peer *p;
    for (unsigned i = 0; again && i < g->n_peers; i++) {
        g->peers[i].held_ms = 0;
    }
    for (unsigned i = 0; i < g->raft.configuration.n; i++) {
        if (too_far(g, i, most, &p)) {
            p->held_ms += waited;
            p->stuck_ms += waited;
            if (p->held_ms > LAG_PERIOD_MS / 2 || p->stuck_ms >= LAG_STUCK_MS) {
                give_up(g, p);
            }
        }
    }
    g->lag.period_ms = again ? now : g->lag.period_ms;
    g->lag.looked_ms = now;
    g->lag.alone = g->in_flight == 0;
}

bool group_lag_settle(struct group *g)
{
    if (!g->lag.waits) {
        return false;
    }
    if (group_ready(g)) {
        struct bound most = {limit(g) / LAG_STEP * (LAG_STEP - 1), LAG_ENTRIES / LAG_STEP * (LAG_STEP - 1)};
        charge(g, most);
        if (any_too_far(g, most)) {
            return false;
        }
    }
    g->lag.waits = false;
    if (g->sink.room != NULL) {
        g->sink.room(g->sink.arg);
    }
    return true;
}

void group_lag_progress(struct group *g, struct peer *p)
{
    p->ack_at = group_log_bytes_to(&g->log, p->ack);
    p->stuck_ms = 0;
    if ((p->times_given_up > 0 || p->rounds > 0) && caught_up(g, p)) {
        p->times_given_up = p->rounds = 0;
        g->lag.returns = false; /* should another one return as well, its next round says so */
        groups_log(g, "replica %llx has caught up", (unsigned long long)p->id);
    }
}

void group_lag_offered(struct group *g, struct peer *p, uint64_t index)
{
    if (p->rounds == 0 || p->ack >= p->offered_index) {
        p->rounds++;
    }
    p->offered_index = index;
    p->offered_at = group_log_bytes_to(&g->log, UINT64_MAX);
    p->given_bytes = 0;
    g->lag.returns = g->lag.returns || p->rounds > 1;
}

void group_lag_given(struct group *g, uint64_t to, uint64_t bytes)
{
    if (group_leads(g) && group_server(g, to, NULL) != NULL) {
        struct peer *p = group_peer(g, to);
        p->given_bytes += bytes;
        p->stuck_ms = 0;
    }
}
