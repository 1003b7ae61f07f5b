/* Serves TRANSFER: moves a shard's leadership, and then pins it there, so that neither the return
 * to the preferred leader nor balance undoes it. A transfer that fails changes nothing. */
#include <stdlib.h>

#include "proto/unpack.h"
#include "proto/util/err.h"
#include "server/control/controller_status.h"
#include "server/control/health/node_verdicts.h"
#include "server/control/placement/placement_impl.h"

enum { TARGET_WAIT_MS = 5000 }; /* for a node that has just started */

struct transfer {
    struct call *call;
    uint64_t group;
    uint64_t raft_id; /* 0: the group's leader chooses, and nothing is pinned */
};

static void reply_done(struct call *call)
{
    Sluice__Empty m = SLUICE__EMPTY__INIT;
    call_answer(call, FRAME_TRANSFER_REPLY, &m);
}

static void on_pinned(struct call *call, const struct controller_result *r)
{
    if (r->code != SLUICE_E_OK) {
        call_error(call, r->code, NULL);
    } else {
        reply_done(call);
    }
}

/* Below the feature level of pins, only the preferred leader is in the log. The pin then lasts
 * while this node leads the controller. */
static void pin_leader(struct call *call, uint64_t group, uint64_t raft_id)
{
    struct controller *c = call->c;
    struct controller_entry e = {.kind = CONTROLLER_REPLICA,
                                 .op = REPLICA_OP_PIN,
                                 .group = group,
                                 .replica_node = raft_id_node(raft_id),
                                 .replica_generation = (uint32_t)raft_id};
    struct actual_group *a = actual_group(c, group);
    if (c->map->level < FEATURE_LEVEL_PINNED_LEADERS) {
        e.kind = CONTROLLER_PREFERRED;
        if (a != NULL) {
            a->leader_pinned = true;
        }
    }
    call_propose(call, &e, on_pinned);
}

static void on_transferred(void *arg, int code)
{
    struct transfer t = *(struct transfer *)arg;
    free(arg);
    t.call->pending--;
    if (t.call->answered) {
        call_retry(t.call, code); /* which frees an answered call */
    } else if (code != SLUICE_E_OK) {
        call_error(t.call, code, NULL);
    } else if (t.raft_id == 0) {
        reply_done(t.call);
    } else {
        pin_leader(t.call, t.group, t.raft_id);
    }
}

static void order_transfer(struct call *call, const struct actual_group *a, uint64_t raft_id)
{
    struct transfer *t = xmalloc(sizeof *t);
    *t = (struct transfer){.call = call, .group = a->group, .raft_id = raft_id};
    call->pending++;
    call->state = CALL_ORDERED;
    int code = controller_order(call->c, a->leader, a->group, SLUICE__REPLICA_ORDER__KIND__TRANSFER,
                                raft_id, on_transferred, t);
    if (code != SLUICE_E_OK) {
        free(t);
        call->pending--;
        call_error(call, code, NULL);
    }
}

/* Returns the shard that the request names, or NULL. *to receives the node, or 0 for any. */
static const struct map_shard *find_requested_shard(struct call *call, uint32_t *to)
{
    Sluice__Transfer *m = sluice__transfer__unpack(unpack_memory(), call->len, call->message);
    if (m == NULL) {
        return NULL;
    }
    const struct map_stream *stream =
        m->stream_id.len == 16
            ? cluster_map_stream_by_id(controller_fresh_map(call->c), m->stream_id.data)
            : NULL;
    const struct map_shard *s = stream != NULL ? cluster_map_shard(stream, m->shard) : NULL;
    *to = m->to_node;
    sluice__transfer__free_unpacked(m, NULL);
    return s;
}

static bool is_behind(const struct actual_group *a, const struct map_replica *r)
{
    for (unsigned i = 0; i < a->n_peers; i++) {
        if (a->peers[i].raft_id == raft_id_make(r->node, r->generation)) {
            return a->peers[i].behind;
        }
    }
    return false;
}

/* Refuses or delays a transfer to a replica that cannot lead, because every attempt would pause the
 * shard's puts. Returns true if it did. */
static bool hold_back_transfer(struct call *call, const struct actual_group *a,
                               const struct map_replica *r)
{
    struct controller *c = call->c;
    const struct actual_node *n = actual_node(c, r->node);
    uint32_t network_faults =
        verdicts_faults(c, r->node) & (CONDITION(SLOW_NETWORK) | CONDITION(ADDRESS_FAILS));
    const char *reason;
    bool temporary = false;
    if (cluster_map_node(c->map, r->node)->state == NODE_DRAINING) {
        reason = "it is draining";
    } else if (!controller_node_alive(c, r->node) || !node_up(c, r->node)) {
        reason = "it is down or stalled";
        temporary = true;
    } else if (n != NULL && n->disk_full) {
        reason = "its disk is full";
    } else if (network_faults != 0) {
        reason = conditions_weigh(0, network_faults).reason;
    } else if ((verdicts_faults(c, r->node) & CONDITION(ADDRESS_UNCONFIRMED)) != 0) {
        reason = condition_rule(CONDITION_ADDRESS_UNCONFIRMED)->reason;
        temporary = true;
    } else if (is_behind(a, r)) {
        reason = "its replica is behind";
        temporary = true;
    } else {
        return false;
    }
    uint64_t deadline_ms = min_u64(call->began_ms + TARGET_WAIT_MS, call->deadline_ms);
    if (temporary && controller_now(c) < deadline_ms) {
        call_wait(call);
    } else {
        err_set(call->reason, "node %u cannot lead the shard, because %s: choose another node",
                r->node, reason);
        call_error(call, SLUICE_E_REFUSED, call->reason);
    }
    return true;
}

void lead_transfer(struct call *call)
{
    struct controller *c = call->c;
    uint32_t to = 0;
    const struct map_shard *s = find_requested_shard(call, &to);
    if (s == NULL) {
        call_error(call, SLUICE_E_NOT_FOUND, NULL);
        return;
    }
    const struct map_replica *r = to != 0 ? cluster_map_replica(s, to) : NULL;
    if (to != 0 && (r == NULL || r->joining || r->leaving)) {
        call_error(call, SLUICE_E_INVALID, "that node has no voting replica of the shard");
        return;
    }
    const struct actual_group *a = actual_group(c, s->group);
    if (!group_led(c, a)) {
        call_error(call, SLUICE_E_NOT_READY, NULL);
        return;
    }
    if (r != NULL && hold_back_transfer(call, a, r)) {
        return;
    }
    if (r == NULL) {
        struct planner_cluster *p = xmalloc(sizeof *p);
        totals_describe(c, c->map, p);
        r = shard_choose_successor(c, p, s, a);
        placement_view_free(p);
    }
    uint64_t raft_id = r != NULL ? raft_id_make(r->node, r->generation) : 0;
    if (to == a->leader) {
        pin_leader(call, s->group, raft_id);
    } else {
        order_transfer(call, a, raft_id);
    }
}
