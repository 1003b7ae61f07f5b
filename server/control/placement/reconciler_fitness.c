/* Nodes whose keys are closed, or whose disks are slow or full, lead nothing.
 *
 * Who cannot open the cluster's keys (its vault's provider does not answer, for example) can neither take nor give records. Its leaderships go to nodes that can, if there are any.
 *
 * A leader counts a commit only at the end of what its own disk has (rule R2, raft/README.md), so with a slow disk all its shards are slow, while a follower with one costs
 * nothing. Nodes report what even their quickest flush took lately. One that takes DISK_SLOW_MS and many times as long as the others' is slow: its leaderships go to replicas on
 * quicker disks, and for DISK_GRACE_MS after it was last seen slow none comes back. If all disks are slow nothing is moved: it would not help.
 * A leader whose disk is full refuses all records, which is worse than any slowness: its leaderships go too, unless the others' disks are full as well. Beside
 * full disks none is slow: better slowly than not at all.
 *
 * A stalled node (lane/stall.h) gives up its leaderships by itself, since the controller may be
 * stalled with it. It is not up, so it gets none back and its replicas are replaced in time. */
#include "raft/group_stall.h"
#include "server/control/placement/node_history.h"
#include "server/control/placement/placement_impl.h"
#include "server/log.h"

enum { DISK_SLOW_MS = 50, DISK_SLOW_TIMES = 4, DISK_GRACE_MS = 30000, CAUGHT_UP_ENTRIES = 256 };
enum { DISK_WAITING_MS = 1000 }; /* from here on, a report may describe an unfinished flush */

static bool worse(const struct actual_node *a, const struct actual_node *b) { return a->disk_full != b->disk_full ? a->disk_full : a->flush_ms > b->flush_ms; }

/* Of the other nodes that are up and may lead, the one whose disk is the middle one; the better of two middle ones. NULL: no other is up. */
static const struct actual_node *usual_disk(const struct controller *c, const struct actual_node *node)
{
    const struct actual_node *others[NODES_MAX];
    unsigned n = 0;
    for (unsigned i = 0; i < c->n_actual_nodes; i++) {
        const struct actual_node *a = &c->actual_nodes[i];
        if (a == node || !node_up(c, a->id) || a->keys_unfit) {
            continue;
        }
        unsigned at = n++;
        for (; at > 0 && worse(others[at - 1], a); at--) {
            others[at] = others[at - 1];
        }
        others[at] = a;
    }
    return n > 0 ? others[(n - 1) / 2] : NULL;
}

static void judge_keys(struct controller *c)
{
    bool open = false;
    for (unsigned i = 0; i < c->n_actual_nodes; i++) {
        open = open || (!c->actual_nodes[i].keys_closed && node_up(c, c->actual_nodes[i].id));
    }
    for (unsigned i = 0; i < c->n_actual_nodes; i++) {
        struct actual_node *a = &c->actual_nodes[i];
        bool unfit = a->keys_closed && open;
        if (unfit && !a->keys_unfit) {
            log_warn(c->o.log,
                     "a node cannot open the cluster's keys: excluding it from leadership",
                     "keys_of=%u", a->id);
        }
        a->keys_unfit = unfit;
        if (a->keys_closed && node_up(c, a->id)) {
            reconciler_note(c, "node %u cannot open the cluster's keys%s: see its log", a->id,
                            unfit ? " and is excluded from leadership" : "");
        }
    }
}

static void note_stall(struct controller *c, const struct actual_node *a)
{
    if (a->stalled && !node_up(c, a->id)) {
        reconciler_note(c, "node %u is stalled: %s; its replicas are replaced after %llu s", a->id,
                        a->stall_reason, (unsigned long long)c->settings->replace_after_s);
    } else {
        reconciler_note(c, "node %u is stalled, and no other node can take over: %s", a->id,
                        a->stall_reason);
    }
}

void fitness_judge(struct controller *c)
{
    uint64_t now = controller_now(c);
    judge_keys(c);
    node_history_evaluate(c);
    for (unsigned i = 0; i < c->n_actual_nodes; i++) {
        struct actual_node *a = &c->actual_nodes[i];
        const struct actual_node *usual = usual_disk(c, a);
        unsigned long long flush_ms = a->flush_ms, usual_ms = usual != NULL ? usual->flush_ms : 0;
        if (usual != NULL && flush_ms >= DISK_WAITING_MS) {
            /* An idle disk may hang as well, and has no flush to show for it. */
            usual_ms = max_u64(usual_ms, groups_node_delay_ms(c->o.groups, usual->id));
        }
        bool others_have_room = usual != NULL && !usual->disk_full;
        if (others_have_room && a->disk_full) {
            if (a->disk_full_until_ms <= now) {
                log_warn(c->o.log, "a node's disk is full: excluding it from leadership",
                         "disk_of=%u", a->id);
            }
            a->disk_full_until_ms = now + DISK_GRACE_MS;
        } else if (others_have_room && flush_ms >= DISK_SLOW_MS && flush_ms >= DISK_SLOW_TIMES * usual_ms) {
            if (a->disk_slow_until_ms <= now) {
                log_warn(c->o.log, "a node's disk is slow: excluding it from leadership",
                         "disk_of=%u flush_ms=%llu elsewhere_ms=%llu", a->id, flush_ms, usual_ms);
            }
            a->disk_slow_until_ms = now + DISK_GRACE_MS;
        }
        bool stalls = a->stall_reason[0] != '\0' && node_reports(c, a->id);
        if (stalls) {
            note_stall(c, a);
        }
        if (a->disk_full_until_ms > now) {
            reconciler_note(c, "node %u is excluded from leadership: its disk %s", a->id,
                            a->disk_full ? "is full, or it cannot open files (see its log)"
                                         : "was recently full");
        } else if (a->disk_full && node_up(c, a->id)) {
            reconciler_note(c,
                            "node %u is rejecting records: its disk is full%s. Delete streams, "
                            "lower their retention, or free space",
                            a->id, usual != NULL ? ", as are those of other nodes" : "");
        } else if (a->disk_slow_until_ms > now && !stalls) {
            reconciler_note(c,
                            "node %u is excluded from leadership while its disk is slow (a flush "
                            "takes %llu ms, compared with %llu ms on other nodes)",
                            a->id, flush_ms, usual_ms);
        }
    }
}

bool unfit_to_lead(const struct controller *c, uint32_t node)
{
    const struct actual_node *a = actual_node(c, node);
    return a != NULL && (a->keys_unfit || a->stalled || node_is_unstable(c, a) ||
                         max_u64(a->disk_slow_until_ms, a->disk_full_until_ms) > controller_now(c));
}

void fitness_move_controller(struct controller *c, const struct cluster_map *map, const struct group_peer *peers, unsigned n_peers)
{
    if (!unfit_to_lead(c, c->self) || c->rec.group_change || controller_now(c) < c->rec.group_change_after_ms) {
        return;
    }
    for (unsigned i = 0; i < n_peers; i++) {
        uint32_t node = raft_id_node(peers[i].raft_id);
        const struct map_node *n = cluster_map_node(map, node);
        if (node != c->self && peers[i].voter && n != NULL && n->state == NODE_ALIVE && node_up(c, node) && !unfit_to_lead(c, node)
            && peers[i].match_index + CAUGHT_UP_ENTRIES >= group_last_index(c->group)) {
            controller_hand_over(c, peers[i].raft_id);
            return;
        }
    }
}
