/* leader_change.c: see leader_change.h. */
#include "server/control/health/leader_change.h"

#include "server/control/controller_status.h"

enum { LEADER_CHANGE_MS = 2 * REPORT_IDLE_MS };

static bool is_recent(const struct controller *c, const struct actual_group *a)
{
    return a != NULL && controller_now(c) < a->before.until_ms;
}

/* Returns true if the leader's node is just back, so that it may have stopped leading long ago. */
static bool leader_has_returned(const struct controller *c, const struct actual_group *a)
{
    const struct actual_node *n = actual_node(c, a->leader);
    return n != NULL && n->up_since_ms > a->since_ms &&
           controller_now(c) < n->up_since_ms + LEADER_CHANGE_MS;
}

void leader_change_begin(const struct controller *c, struct actual_group *a)
{
    const struct map_shard *s = cluster_map_shard_by_group(c->map, a->group);
    bool is_new = s != NULL && a->term == 0 && (s->coming || s->stream->status == STREAM_CREATING);
    if (!is_new && (!group_led(c, a) || is_recent(c, a) || leader_has_returned(c, a))) {
        return; /* changes in quick succession do not prolong the period */
    }
    uint16_t current[ARRAY_LEN(a->before.current)] = {0};
    unsigned n = 0;
    for (unsigned i = 0; is_new && i < s->n_replicas && n < ARRAY_LEN(current); i++) {
        current[n++] = (uint16_t)s->replicas[i].node;
    }
    for (unsigned i = 0; i < a->n_peers && n < ARRAY_LEN(current); i++) {
        const struct group_peer *p = &a->peers[i];
        if (p->voter && p->recent && !p->out_of_sync) {
            current[n++] = (uint16_t)raft_id_node(p->raft_id);
        }
    }
    memcpy(a->before.current, current, sizeof current);
    a->before.until_ms = controller_now(c) + LEADER_CHANGE_MS;
}

void leader_change_note_promotions(const struct controller *c, struct actual_group *a,
                                   const Sluice__ReplicaReport *report)
{
    enum { ROLE_VOTER = 2 };
    for (size_t i = 0; i < report->n_progress && is_recent(c, a); i++) {
        const Sluice__ReplicaProgress *now = report->progress[i];
        bool was_learner = false;
        for (unsigned k = 0; k < a->n_peers; k++) {
            was_learner |= a->peers[k].raft_id == now->raft_id && !a->peers[k].voter;
        }
        size_t at = 0;
        while (at < ARRAY_LEN(a->before.current) && a->before.current[at] != 0) {
            at++;
        }
        if (was_learner && now->role == ROLE_VOTER && at < ARRAY_LEN(a->before.current)) {
            a->before.current[at] = (uint16_t)raft_id_node(now->raft_id);
        }
    }
}

bool leader_change_is_pending(const struct controller *c, const struct actual_group *a)
{
    if (!group_led(c, a)) {
        return is_recent(c, a);
    }
    const struct actual_node *leader = actual_node(c, a->leader);
    return !controller_node_alive(c, a->leader) && leader != NULL && !leader->stalled &&
           controller_now(c) < leader->heard_ms + LEADER_CHANGE_MS;
}

bool leader_change_is_possible(const struct controller *c, const struct actual_group *a)
{
    return !group_led(c, a) && !is_recent(c, a) &&
           controller_now(c) < c->leading_since_ms + LEADER_CHANGE_MS;
}

bool leader_change_vouches(const struct controller *c, const struct actual_group *a, uint32_t node)
{
    for (size_t i = 0; is_recent(c, a) && i < ARRAY_LEN(a->before.current); i++) {
        if (a->before.current[i] == node) {
            return true;
        }
    }
    return false;
}

bool leader_change_is_in_sync(const struct controller *c, const struct actual_group *a,
                              const struct group_peer *p)
{
    return !p->out_of_sync && (!is_recent(c, a) || p->match_index >= a->commit_index ||
                               leader_change_vouches(c, a, raft_id_node(p->raft_id)));
}
