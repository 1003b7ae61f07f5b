/* See replica_orders.h. raft/README.md ("One of two voters is lost") explains the conditions. */
#include "server/node/replica_orders.h"

#include <inttypes.h>

#include "proto/base.h"
#include "proto/error.h"
#include "raft/group_voters.h"
#include "server/node/lane_lifecycle.h"
#include "server/shard/shard.h"
#include "server/state/cluster_map.h"

int replica_order_change(struct lane *l, struct group *g, enum group_change_kind kind,
                         uint64_t raft_id, void (*done)(void *arg, int status), void *arg)
{
    const struct group_voter_change change = {.kind = kind,
                                              .raft_id = raft_id,
                                              .stall_ms = l->node->settings.stall_ms,
                                              .done = done,
                                              .arg = arg};
    return group_change_checked(g, &change);
}

int replica_order_deny_voter(const struct group *g, uint64_t argument)
{
    return group_raft_id(g) == argument && group_denies_vote(g) ? SLUICE_E_OK : SLUICE_E_CONFLICT;
}

int replica_order_delete(struct lane *l, uint64_t group, uint64_t raft_id)
{
    struct shard *s = shard_find(l, group);
    if (s == NULL || s->raft_id != raft_id || s->phase != SHARD_RUNNING || l->stopping) {
        return SLUICE_E_NOT_FOUND;
    }
    lane_remove_replica(s);
    return SLUICE_E_OK;
}

static const struct map_replica *find_replica(const struct map_shard *s, uint64_t raft_id)
{
    const struct map_replica *r = cluster_map_replica(s, raft_id_node(raft_id));
    return r != NULL && raft_id_make(r->node, r->generation) == raft_id ? r : NULL;
}

/* Returns true if every member without a vote is joining, and has thus denied being promoted. */
static bool all_others_are_joining(const struct map_shard *s, const struct group *g)
{
    struct group_peer peers[NODES_MAX];
    unsigned n = group_peers(g, peers, ARRAY_LEN(peers));
    for (unsigned i = 0; i < n; i++) {
        const struct map_replica *r = find_replica(s, peers[i].raft_id);
        if (!peers[i].voter && (r == NULL || !r->joining)) {
            return false;
        }
    }
    return true;
}

static bool was_in_every_quorum(const struct map_shard *s, const struct group *g, uint64_t partner)
{
    const struct map_replica *own = find_replica(s, group_raft_id(g));
    if (own == NULL || own->joining || own->leaving || own->doubtful) {
        return false;
    }
    for (unsigned i = 0; i < s->n_replicas; i++) {
        const struct map_replica *r = &s->replicas[i];
        if (r != own && r->node != raft_id_node(partner) &&
            ((!r->joining && !r->leaving) || group_may_have_third_voter(g, partner))) {
            return false;
        }
    }
    return all_others_are_joining(s, g);
}

int replica_order_continue_alone(struct lane *l, struct group *g, uint64_t argument)
{
    const struct map_shard *s =
        l->map != NULL ? cluster_map_shard_by_group(l->map, group_id(g)) : NULL;
    uint64_t partner = group_find_sole_partner(g);
    if (s == NULL || partner == 0 || s->generation != (uint32_t)argument) {
        return SLUICE_E_CONFLICT;
    }
    bool lost = find_replica(s, partner) == NULL || raft_id_node(partner) == raft_id_node(argument);
    if (!lost || !was_in_every_quorum(s, g, partner)) {
        return SLUICE_E_CONFLICT;
    }
    int code = group_continue_alone(g, partner);
    if (code == SLUICE_E_OK) {
        log_warn(&l->log, "one of two replicas is lost; this one has all records and continues",
                 "group=%" PRIu64 " peer=%" PRIu32, group_id(g), raft_id_node(partner));
    }
    return code;
}
