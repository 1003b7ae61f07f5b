/* group_lag.c: flow control for replicas that are alive but lag behind the leader.
 *
 * - The leader keeps in memory the entries that a live replica lacks, so that it needs no snapshot.
 * - If a replica lags by more than lag_bytes, puts wait until it has caught up a little. The group
 *   then runs at its pace.
 * - The waiting is limited. Only time in which puts wait and everything else is committed counts. A
 *   replica is abandoned if it makes no progress for LAG_STUCK_MS, or causes waits for more than
 *   half of LAG_PERIOD_MS (the others could then take twice the load). For LAG_ABANDON_MS, doubled
 *   on each repetition, nothing waits for it, no log is kept for it, and it catches up by
 *   snapshots. A replica is abandoned without any waiting if its node has a slow network, or if
 *   the setting copy-rate holds the copies back.
 * - A snapshot covers what the replica lacked when it was offered; writes made meanwhile form the
 *   next round. On busy disks the rounds would never shrink, so from the second round on, puts are
 *   limited to three quarters of the bytes sent to the replica, unless they fit in the log. The
 *   same limit on waiting applies.
 *
 * All groups share the log memory. A lagging group may hold as much as is still free in the first
 * half of it (dynamic thresholds; Choudhury and Hahne, "Dynamic queue length thresholds for
 * shared-memory packet switches", 1998). */
#include "group_impl.h"
#include "proto/util/backoff.h"
#include "raft/links_copies.h"
#include "raft/links_timing.h"

enum {
    LAG_STUCK_MS = 1000,
    LAG_PERIOD_MS = 10000,
    LAG_ABANDON_MS = 60000,
    LAG_ABANDON_DOUBLINGS = 4, /* 16 minutes at most */
    /* limit on lag in entries, however small: libraft scans them all when it sends */
    LAG_ENTRIES = 3 * GROUP_SNAPSHOT_ENTRIES,
    LAG_STEP = 16 /* puts resume once the lag is 1/16 below the limit */
};

static uint64_t lag_limit_bytes(const struct group *g)
{
    const struct groups *gs = g->gs;
    uint64_t half = gs->o.memory_max / 2, left = half > gs->log_bytes ? half - gs->log_bytes : 0;
    return max_u64(min_u64(gs->o.lag_bytes, left), gs->o.in_flight_bytes);
}

/* Returns the bytes of log that the peer lacks. A peer that has not acknowledged anything in this
 * term is assumed to lack the whole log. */
uint64_t group_lacks(const struct group *g, const struct peer *p)
{
    return group_log_bytes_to(&g->log, UINT64_MAX) - (p->ack == 0 ? g->log.base_bytes : p->ack_at);
}

static bool is_abandoned(const struct group *g, const struct peer *p)
{
    return p->times_given_up > 0 &&
           group_now(g) - p->given_up_ms < backoff_delay(LAG_ABANDON_MS,
                                                         LAG_ABANDON_MS << LAG_ABANDON_DOUBLINGS,
                                                         p->times_given_up - 1);
}

/* Returns true if the peer lags no more than any busy follower does. */
static bool caught_up(const struct group *g, const struct peer *p)
{
    return p->ack + 1 >= g->log.first &&
           group_lacks(g, p) <=
               max_u64(lag_limit_bytes(g) / LAG_STEP, 2 * (uint64_t)g->gs->o.in_flight_bytes);
}

/* Returns true, and sets *p, if server `at` is a live follower with free disk space that can catch
 * up from the log. */
static bool follows_by_log(struct group *g, unsigned at, struct peer **p)
{
    const struct raft_server *s = &g->raft.configuration.servers[at];
    if (s->id == g->raft_id || s->role == RAFT_SPARE ||
        g->raft.leader_state.progress[at].state == PROGRESS_SNAPSHOT) {
        return false;
    }
    *p = group_peer(g, s->id);
    return !(*p)->full && !is_abandoned(g, *p) &&
           ((*p)->ack == 0 || (*p)->ack + 1 >= g->log.first) &&
           links_peer_up(g->gs->links, raft_id_node(s->id));
}

/* Returns true, and sets *p, if server `at` is receiving at least its second consecutive snapshot
 * from this leader. */
static bool in_repeated_snapshot(struct group *g, unsigned at, struct peer **p)
{
    const struct raft_server *s = &g->raft.configuration.servers[at];
    if (g->raft.leader_state.progress[at].state != PROGRESS_SNAPSHOT) {
        return false;
    }
    *p = group_peer(g, s->id);
    return !is_abandoned(g, *p) && (*p)->rounds > 1 && (*p)->given_bytes > 0 &&
           links_peer_up(g->gs->links, raft_id_node(s->id));
}

struct lag_limit {
    uint64_t bytes, entries;
};

static bool exceeds_lag_limit(struct group *g, unsigned at, struct lag_limit max, struct peer **p)
{
    uint64_t end = group_log_bytes_to(&g->log, UINT64_MAX);
    if (in_repeated_snapshot(g, at, p)) {
        return end - (*p)->offered_at > max_u64(max.bytes / 2, (*p)->given_bytes / 4 * 3);
    }
    return follows_by_log(g, at, p) &&
           (group_lacks(g, *p) > max.bytes ||
            group_log_last(&g->log) - max_u64((*p)->ack, g->log.first - 1) > max.entries);
}

static bool any_exceeds_lag_limit(struct group *g, struct lag_limit max)
{
    struct peer *p;
    bool any = false;
    for (unsigned i = 0; i < g->raft.configuration.n && !any; i++) {
        any = exceeds_lag_limit(g, i, max, &p);
    }
    return any;
}

uint64_t group_lag(struct group *g)
{
    struct peer *p;
    uint64_t max = 0;
    for (unsigned i = 0;
         group_leads(g) && g->raft.leader_state.progress != NULL && i < g->raft.configuration.n;
         i++) {
        max = follows_by_log(g, i, &p) ? max_u64(max, group_lacks(g, p)) : max;
    }
    return max;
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

bool group_far_behind(const struct group *g, const struct peer *p)
{
    return (p->times_given_up > 0 || p->rounds > 0) && !caught_up(g, p);
}

bool group_puts_wait(struct group *g)
{
    struct lag_limit max = {lag_limit_bytes(g), LAG_ENTRIES};
    /* the whole log is within the limits */
    bool near = group_log_bytes_to(&g->log, UINT64_MAX) - g->log.base_bytes <= max.bytes &&
                g->log.n <= max.entries;
    if (g->lag.waits || !group_ready(g) || g->gs->o.lag_bytes == 0 || (near && !g->lag.returns)) {
        return g->lag.waits;
    }
    if (any_exceeds_lag_limit(g, max)) {
        g->lag.waits = true;
        g->lag.looked_ms = group_now(g);
        g->lag.alone = g->in_flight == 0;
    }
    return g->lag.waits;
}

static void abandon_replica(struct group *g, struct peer *p)
{
    p->given_up_ms = group_now(g);
    p->times_given_up++;
    p->held_ms = p->stuck_ms = 0;
    g->gs->stats.given_up++;
    groups_log(
        g,
        "replica %llx is too slow: puts no longer wait for it, and it will catch up from snapshots",
        (unsigned long long)p->id);
}

/* Charges the time since the last check to the replicas that puts wait for, and abandons those that
 * exceed their allowance. */
static void charge_wait_time(struct group *g, struct lag_limit max)
{
    uint64_t now = group_now(g), waited = g->lag.alone ? now - g->lag.looked_ms : 0;
    bool again = now - g->lag.period_ms >= LAG_PERIOD_MS;
    struct peer *p;
    for (unsigned i = 0; again && i < g->n_peers; i++) {
        g->peers[i].held_ms = 0;
    }
    for (unsigned i = 0; i < g->raft.configuration.n; i++) {
        if (exceeds_lag_limit(g, i, max, &p)) {
            p->held_ms += waited;
            p->stuck_ms += waited;
            if (p->held_ms > LAG_PERIOD_MS / 2 || p->stuck_ms >= LAG_STUCK_MS ||
                links_node_is(g->gs->links, raft_id_node(p->id), LINK_SLOW) ||
                (links_copies_states(g->gs->links) & LINK_AT_COPY_RATE) != 0) {
                abandon_replica(g, p);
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
        struct lag_limit max = {lag_limit_bytes(g) / LAG_STEP * (LAG_STEP - 1),
                                LAG_ENTRIES / LAG_STEP * (LAG_STEP - 1)};
        charge_wait_time(g, max);
        if (any_exceeds_lag_limit(g, max)) {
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
        /* if another replica is also catching up, its next round sets this again */
        g->lag.returns = false;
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
