/* membership.c: checks that each replica's membership follows from its own snapshot and log (R7).
 *
 * libraft caches the configuration and two indexes, and the shim corrects them after a truncation,
 * a snapshot install and a restart. A stale value changes who counts toward a majority, but clients
 * notice only after further faults. The expected values come from the entries themselves, not from
 * the shim's list of configurations. */
#include "tests/sim/world.h"

#include <inttypes.h>

#include "raft/group_impl.h"
#include "server/node/node_impl.h"

enum {
    SAMPLE_TURNS = 31, /* a stale value remains until the next change, which takes many turns */
    ANOMALY = 1
};

struct logged_change {
    uint64_t index; /* 0: none */
    struct raft_buffer bytes;
};

/* Returns the last configuration at or below the index, in the log or else in the snapshot. */
static struct logged_change last_change(const struct group *g, uint64_t index)
{
    const struct raft_log *log = &g->raft.log;
    size_t count =
        log->back >= log->front ? log->back - log->front : log->size - log->front + log->back;
    for (uint64_t i = min_u64(index, log->offset + count); i > log->offset; i--) {
        size_t slot = log->front + (i - log->offset - 1);
        const struct raft_entry *e = &log->entries[slot < log->size ? slot : slot - log->size];
        if (e->type == RAFT_CHANGE) {
            return (struct logged_change){i, e->buf};
        }
    }
    return (struct logged_change){g->snap.conf_index, g->snap.conf};
}

/* The encoding is: u8 format | u64 count | count x {u64 id, address, NUL, u8 role}. */
static bool has_members(const struct raft_configuration *c, struct logged_change change)
{
    const uint8_t *p = change.bytes.base;
    if (change.index == 0) {
        return c->n == 0;
    }
    if (get_u64(p + 1) != c->n) {
        return false;
    }
    p += 9;
    for (unsigned i = 0; i < c->n; i++) {
        const uint8_t *role = p + 8 + strlen((const char *)p + 8) + 1;
        if (get_u64(p) != c->servers[i].id || *role != c->servers[i].role) {
            return false;
        }
        p = role + 1;
    }
    return true;
}

/* Returns what is wrong with the replica, or NULL. */
static const char *find_mismatch(const struct group *g)
{
    const struct raft *r = &g->raft;
    uint64_t cached = max_u64(r->configuration_index, r->configuration_uncommitted_index);
    /* A change takes effect when a leader appends it, and when a follower has stored it. */
    struct logged_change current =
        last_change(g, group_leads(g) ? UINT64_MAX : max_u64(r->last_stored, cached));
    if (cached != current.index) {
        return "the configuration in effect is not the last one in its log";
    }
    if (!has_members(&r->configuration, current)) {
        return "its members differ from those in its log";
    }
    bool applied = current.index <= r->last_applied;
    if (applied != (r->configuration_uncommitted_index == 0)) {
        return applied ? "a committed configuration counts as uncommitted"
                       : "an uncommitted configuration counts as committed";
    }
    if (!applied && r->configuration_index != last_change(g, r->last_applied).index) {
        return "the committed configuration is not the last one that it applied";
    }
    if (g->snap.index != 0 && last_change(g, g->snap.index).index != g->snap.conf_index) {
        return "its snapshot has an outdated configuration";
    }
    return NULL;
}

static void check_replica(const struct world_node *n, const struct group *g)
{
    /* During an install, the log is empty and the new snapshot is not durable yet. */
    if (g->state != GROUP_RUNNING || !g->started || group_installing(g)) {
        return;
    }
    const char *mismatch = find_mismatch(g);
    const struct raft *r = &g->raft;
    if (mismatch != NULL) {
        world_fail(n->world, ANOMALY,
                   "membership of group %" PRIu64 " on node %u at %.3f s: %s (committed %llu, "
                   "uncommitted %llu, last change %" PRIu64 ", applied %llu, stored %llu)",
                   g->id, n->number, (double)sim_now_ns(n->world->sim) / 1e9, mismatch,
                   r->configuration_index, r->configuration_uncommitted_index,
                   last_change(g, UINT64_MAX).index, r->last_applied, r->last_stored);
    }
}

static void check_node(const struct world_node *n)
{
    const struct node_shared *shared = &n->node->shared;
    for (unsigned i = 0; i < shared->n_lanes; i++) {
        const struct groups *gs = shared->lanes[i]->groups;
        for (unsigned k = 0; gs != NULL && k < gs->n_groups; k++) {
            if (gs->slots[k].g != NULL) {
                check_replica(n, gs->slots[k].g);
            }
        }
    }
}

void membership_sample(struct world *w, const struct sim_host *host)
{
    if (++w->turns % SAMPLE_TURNS != 0 || w->result->anomalies > 0) {
        return;
    }
    for (const struct world_node *n = w->nodes; n < w->nodes + w->n_nodes; n++) {
        if (n->host == host && n->node != NULL && n->node->phase == NODE_PHASE_RUNNING) {
            check_node(n);
        }
    }
}
