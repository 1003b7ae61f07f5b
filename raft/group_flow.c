/* group_flow.c: see group_flow.h. */
#include "raft/group_flow.h"

#include <stdlib.h>

#include "proto/util/array.h"
#include "proto/util/lower_bound.h"
#include "raft/group_impl.h"
#include "raft/links_copies.h"
#include "raft/links_timing.h"

enum { RANK_LIVE = 1 }; /* followers that keep up take turns in the order of their arrival */

/* It names the follower by ids, so it may outlive the term or the group. */
struct flow_waiter {
    uint64_t rank, group, follower;
};

/* The followers that wait for one class of the link to one node. An empty queue is deleted. */
struct flow_queue {
    SLIST_ENTRY(flow_queue) others;
    uint32_t node;
    enum link_class traffic;
    struct flow_waiter *waiters; /* the last one is next */
    size_t n, capacity;
    uint64_t serving; /* the group whose turn it is, or 0 */
};

uint64_t catch_up_rank(const struct group *g, const struct raft_configuration *members,
                       uint64_t replica, uint64_t missing)
{
    uint64_t voters = 0, others_up = 0;
    for (unsigned i = 0; i < members->n; i++) {
        uint64_t id = members->servers[i].id;
        if (members->servers[i].role == RAFT_VOTER) {
            bool up = id == g->raft_id || links_peer_up(g->gs->links, raft_id_node(id));
            voters++;
            others_up += up && id != replica;
        }
    }
    uint64_t safety = GROUP_MEMBERS_MAX + others_up - voters / 2;
    return safety << CATCH_UP_SAFETY_SHIFT | min_u64(missing, (1ULL << CATCH_UP_SAFETY_SHIFT) - 1);
}

enum link_urgency catch_up_urgency(const struct group *g, uint64_t replica)
{
    uint64_t safety = catch_up_safety(catch_up_rank(g, &g->raft.configuration, replica, 0));
    const struct raft_server *s = group_server(g, replica, NULL);
    if (safety <= GROUP_MEMBERS_MAX && s != NULL && s->role == RAFT_VOTER) {
        return LINK_COPY_VITAL;
    }
    return safety <= GROUP_MEMBERS_MAX + 1 ? LINK_COPY_URGENT : LINK_COPY_ROUTINE;
}

/* ---- one follower ---- */

void group_flow_restart(struct peer *p)
{
    p->sent_end = 0;
    p->flow.matched = false;
    p->flow.missed_to = UINT64_MAX;
}

uint64_t group_flow_pause(struct group *g, const struct peer *p)
{
    struct raft_progress *progress = group_progress_of(g, p->id);
    sluice_assert(progress != NULL);
    if (progress->state == PROGRESS_PIPELINE) {
        progress->state = PROGRESS_PROBE;
        progress->next_index = progress->match_index + 1;
    }
    return progress->next_index - 1;
}

bool group_flow_note_result(struct group *g, struct peer *p, const struct link_message *m)
{
    bool was_matched = p->flow.matched;
    p->flow.installing = (m->flags & LINK_INSTALLING) != 0;
    p->flow.missing_bytes =
        m->c != 0 && g->batches != NULL ? batch_log_bytes_from(g->batches, m->c - 1) : 0;
    if (m->a != 0 || p->flow.installing) {
        group_flow_restart(p);
        return false;
    }
    p->flow.matched = true;
    p->flow.missed_to = m->b < g->raft.commit_index ? p->flow.missed_to : 0;
    return !was_matched && p->sent_end < group_log_last(&g->log);
}

uint64_t group_flow_remaining(const struct group *g, const struct peer *p)
{
    if (!links_peer_up(g->gs->links, raft_id_node(p->id))) {
        return 0;
    }
    if (p->flow.installing) {
        return p->flow.missing_bytes;
    }
    bool lags = p->ack < p->flow.missed_to || group_far_behind(g, p) ||
                links_node_is(g->gs->links, raft_id_node(p->id), LINK_SLOW);
    return p->ack != 0 && lags ? group_lacks(g, p) : 0;
}

bool group_flow_catches_up(const struct group *g)
{
    for (const struct peer *p = g->peers; p < g->peers + g->n_peers; p++) {
        if ((p->flow.installing || p->ack < p->flow.missed_to) && p->id != g->raft_id &&
            group_server(g, p->id, NULL) != NULL &&
            links_peer_up(g->gs->links, raft_id_node(p->id))) {
            return true;
        }
    }
    return false;
}

void group_flow_time_commit(struct group *g, const struct link_message *m)
{
    struct follower_timing *t = &g->timing;
    if (t->index != 0 && (m->term != t->term || m->d >= t->index)) {
        if (m->term == t->term) {
            links_note_commit(g->gs->links, COMMIT_AS_FOLLOWER, t->received_ns);
        }
        t->index = 0;
    }
    /* Only a new batch counts. No commit waits for a deferred one. */
    uint64_t last = m->a + m->n_entries;
    if (t->index == 0 && m->n_entries > 0 && last > m->d && (m->flags & LINK_DEFERRED) == 0) {
        const struct slot *slot = group_log_at(&g->log, last);
        if (slot != NULL && slot->count > 0) {
            *t = (struct follower_timing){last, m->term, env_now_ns(g->gs->o.env)};
        }
    }
}

/* ---- waiting for a link ---- */

static void add_waiter(struct flow_queue *q, struct flow_waiter waiter)
{
    ARRAY_GROW(q->waiters, q->n, q->capacity, 16);
    size_t at = LOWER_BOUND(i, q->n, q->waiters[i].rank > waiter.rank);
    memmove(&q->waiters[at + 1], &q->waiters[at], (q->n - at) * sizeof waiter);
    q->waiters[at] = waiter;
    q->n++;
}

bool group_flow_admit(struct group *g, struct peer *p, enum link_class traffic)
{
    struct groups *gs = g->gs;
    uint32_t node = raft_id_node(p->id);
    struct flow_queue *q = SLIST_FIRST(&gs->flow_queues);
    while (q != NULL && (q->node != node || q->traffic != traffic)) {
        q = SLIST_NEXT(q, others);
    }
    if ((q == NULL || q->serving == g->id) && links_has_capacity(gs->links, node, traffic)) {
        return true;
    }
    uint64_t rank = traffic == LINK_CLASS_LIVE
                        ? RANK_LIVE
                        : catch_up_rank(g, &g->raft.configuration, p->id, group_lacks(g, p));
    if (p->flow.waiting_rank != 0 &&
        catch_up_safety(p->flow.waiting_rank) <= catch_up_safety(rank)) {
        return false;
    }
    if (q == NULL) {
        q = xmalloc(sizeof *q);
        *q = (struct flow_queue){.node = node, .traffic = traffic};
        SLIST_INSERT_HEAD(&gs->flow_queues, q, others);
    }
    p->flow.waiting_rank = rank;
    add_waiter(q, (struct flow_waiter){.rank = rank, .group = g->id, .follower = p->id});
    return false;
}

static void serve_next_waiter(struct groups *gs, struct flow_queue *q)
{
    const struct flow_waiter waiter = q->waiters[--q->n];
    struct group *g = groups_find(gs, waiter.group);
    struct raft_progress *progress =
        g != NULL && g->state == GROUP_RUNNING ? group_progress_of(g, waiter.follower) : NULL;
    if (progress == NULL) {
        return;
    }
    group_peer(g, waiter.follower)->flow.waiting_rank = 0;
    group_enter(g);
    q->serving = g->id;
    progress->last_send = 0;
    g->tick(&g->io);
    q->serving = 0;
    group_leave(g);
}

static void free_queue(struct groups *gs, struct flow_queue *q)
{
    SLIST_REMOVE(&gs->flow_queues, q, flow_queue, others);
    free(q->waiters);
    free(q);
}

void groups_flow_resume(struct groups *gs)
{
    for (struct flow_queue *q = SLIST_FIRST(&gs->flow_queues), *next; q != NULL; q = next) {
        while (q->n > 0 && links_has_capacity(gs->links, q->node, q->traffic)) {
            serve_next_waiter(gs, q);
        }
        next = SLIST_NEXT(q, others);
        if (q->n == 0) {
            free_queue(gs, q);
        }
    }
}

void groups_flow_deinit(struct groups *gs)
{
    while (!SLIST_EMPTY(&gs->flow_queues)) {
        free_queue(gs, SLIST_FIRST(&gs->flow_queues));
    }
}

/* ---- contact during transfers ---- */

static void watch_follower(struct group *g, struct peer *p)
{
    uint64_t now = group_now(g);
    if (p->ack < p->flow.missed_to && catch_up_urgency(g, p->id) == LINK_COPY_VITAL) {
        links_expedite_copies(g->gs->links, raft_id_node(p->id), g->id);
    }
    /* A heartbeat that names an acknowledged entry overtakes the queued entries. */
    if (now - max_u64(p->heard_ms, p->flow.pinged_ms) > g->heartbeat_ms) {
        p->flow.pinged_ms = now;
        group_send_probe(g, p, p->ack);
    }
    /* This one follows them, so the follower rejects it only if it has dropped some. */
    if (p->sent_end > p->ack && now - p->progress_ms > 2 * g->heartbeat_ms + g->gs->o.silence_ms) {
        p->progress_ms = now;
        group_send_probe(g, p, p->sent_end);
    }
}

/* Heartbeats cannot overtake bytes that are already in the socket. While those arrive, the election
 * timer is stopped, and the follower reports by itself so that the leader keeps its quorum. */
static void watch_leader(struct group *g, uint64_t leader)
{
    if (links_is_blocked(g->gs->links, raft_id_node(leader))) {
        raft_time *start = &g->raft.election_timer_start;
        *start = min_u64(*start + g->heartbeat_ms, group_now(g));
        struct link_message m = {
            .type = LINK_APPEND_RESULT, .flags = LINK_QUIET, .term = g->raft.current_term};
        group_post(g, leader, &m, g->term_end);
    }
}

void group_flow_tick(struct group *g)
{
    if (!group_leads(g)) {
        if (group_leader(g) != 0) {
            watch_leader(g, group_leader(g));
        }
        return;
    }
    for (unsigned i = 0; i < g->n_peers; i++) {
        struct peer *p = &g->peers[i];
        struct raft_progress *progress = group_progress_of(g, p->id);
        if (progress != NULL && links_is_blocked(g->gs->links, raft_id_node(p->id))) {
            progress->recent_recv = true; /* its responses wait behind other groups' entries */
        }
        if (progress != NULL && progress->state != PROGRESS_SNAPSHOT &&
            p->ack < group_log_last(&g->log)) {
            watch_follower(g, p);
        }
    }
}
