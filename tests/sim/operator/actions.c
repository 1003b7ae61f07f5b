/* actions.c: routine changes, as deploy/manual/operations/operations.md describes them. */
#include "server/state/controller_entry.h"
#include "tests/sim/operator/operator_impl.h"
#include "tests/sim/operator/probes.h"

static unsigned count_members(const struct operation *op)
{
    return (unsigned)__builtin_popcount(machines_member_ids(op));
}

/* Returns the other member in the machine's zone, or NULL. A zone has at most two. */
static struct world_node *find_neighbor(const struct operation *op, const struct world_node *n)
{
    for (unsigned id = 1; id < IDS_MAX; id++) {
        struct world_node *other = op->members[id];
        if (other != NULL && other != n && machine_zone(other) == machine_zone(n)) {
            return other;
        }
    }
    return NULL;
}

/* ---- replica counts ---- */

static const char *const changed_streams[CHANGED_STREAMS] = {"s", PROBE_STREAM};

unsigned action_wanted_replicas(const struct operation *op, const char *stream)
{
    for (unsigned i = 0; i < CHANGED_STREAMS; i++) {
        if (op->wanted[i] != 0 && strcmp(stream, changed_streams[i]) == 0) {
            return op->wanted[i];
        }
    }
    return DEFAULT_REPLICAS;
}

static void set_replicas(struct operation *op, unsigned stream, unsigned count)
{
    Sluice__StreamUpdate m = SLUICE__STREAM_UPDATE__INIT;
    m.name = (char *)changed_streams[stream];
    m.replicas = count;
    operator_log(op, "sets the replicas of %s to %u", m.name, count);
    op->wanted[stream] = (unsigned)min_u64(count, action_wanted_replicas(op, m.name));
    operator_insist(op, FRAME_STREAM_UPDATE, &m.base);
    op->wanted[stream] = count;
}

/* A change may overtake the previous one. The last count survives the loss of a disk. */
void action_change_replicas(struct operation *op)
{
    unsigned stream = operator_pick(op, CHANGED_STREAMS);
    unsigned most = (unsigned)min_u64(count_members(op), STREAM_REPLICAS_MAX);
    for (unsigned i = 0; i < 2; i++) {
        set_replicas(op, stream, 1 + operator_pick(op, most));
        operator_sleep(op, operator_pick(op, 8000));
    }
    set_replicas(op, stream, DEFAULT_REPLICAS + operator_pick(op, most - DEFAULT_REPLICAS + 1));
}

/* ---- adding and removing ---- */

void action_add_node(struct operation *op, struct world_node *n)
{
    uint32_t used = machines_member_ids(op) | op->removed | 1;
    bool reuse = op->removed != 0 && (used + 1 == 1u << IDS_MAX || operator_pick(op, 2) == 0);
    unsigned id = (unsigned)__builtin_ctz(reuse ? op->removed : ~used);
    machine_install(op, n, id);
    n->settings.join = true;
    machines_set_member(op, id, n);
    machine_start(op, n);
    if (reuse) {
        op->removed &= ~(1u << id);
        AWAIT(op, STEP_SECONDS, "the node to be added",
              operator_change_node(op, SLUICE__NODE_CHANGE__KIND__ADD, id) == 0)
    }
    operator_await_ready(op, n);
}

void action_grow(struct operation *op)
{
    for (unsigned attempt = 0; attempt < 8; attempt++) {
        struct world_node *member = machines_pick_member(op);
        if (find_neighbor(op, member) == NULL) {
            action_add_node(op, machines_pick_idle(op, machine_zone(member), true));
            return;
        }
    }
}

/* Takes the next step in the removal of a node. Returns true when the status no longer lists it. */
static bool continue_removal(struct operation *op, unsigned id)
{
    const struct status_view *view = &op->status;
    if (!operator_has_status(op)) {
        return false;
    }
    if ((view->listed >> id & 1) == 0) {
        return true;
    }
    if ((view->alive >> id & 1) != 0 || (view->replicas[id] > 0 && op->draining != id)) {
        op->draining = operator_change_node(op, SLUICE__NODE_CHANGE__KIND__DRAIN, id) == 0 ? id : 0;
    } else if (view->replicas[id] == 0) {
        operator_change_node(op, SLUICE__NODE_CHANGE__KIND__REMOVE, id);
    }
    return false;
}

/* Each zone keeps a disk that is large enough for everything. */
void action_shrink(struct operation *op)
{
    struct world_node *n = machines_pick_member(op);
    struct world_node *neighbor = find_neighbor(op, n);
    if (neighbor == NULL) {
        action_add_node(op, machines_pick_idle(op, machine_zone(n), false));
    } else if (machine_is_small(neighbor)) {
        n = neighbor;
    }
    for (unsigned i = 0; i < CHANGED_STREAMS; i++) {
        if (op->wanted[i] == count_members(op)) {
            set_replicas(op, i, op->wanted[i] - 1);
        }
    }
    unsigned id = n->number;
    AWAIT(op, STEP_SECONDS, "the node to be drained and removed", continue_removal(op, id))
    op->draining = 0;
    op->removed |= 1u << id;
    op->forgets_founder = op->forgets_founder && id != 1;
    machines_set_member(op, id, NULL);
    operator_sleep(op, operator_pick(op, 5000)); /* the removed process still runs */
    machine_retire(op, n);
}

/* The drain may be blocked, in progress or finished when it is cancelled. */
void action_cancel_drain(struct operation *op)
{
    unsigned id = machines_pick_member(op)->number;
    operator_change_node(op, SLUICE__NODE_CHANGE__KIND__DRAIN, id);
    operator_sleep(op, operator_pick(op, 6000));
    operator_change_node(op, SLUICE__NODE_CHANGE__KIND__UNDRAIN, id);
}

/* ---- restarts ---- */

void action_await_dispensable(struct operation *op, const struct world_node *n)
{
    op->stopping = n->number;
    op->acted_at = operator_now(op);
    AWAIT(op, STEP_SECONDS, "permission to stop the node", op->may_stop_at > op->acted_at)
    op->stopping = 0;
}

void action_restart_node(struct operation *op, struct world_node *n)
{
    AWAIT(op, STEP_SECONDS, "the node to run", n->node != NULL && !n->paused)
    const struct env *process = n->env;
    operator_log(op, "restarts node %u", n->number);
    faults_stop_node(op->world, n);
    if (n->restart_at != 0) {
        world_start_node_at(n, n->restart_at);
    }
    AWAIT(op, STEP_SECONDS, "the node to stop and start", n->env != process)
    op->ready[n - op->world->nodes] = false;
    operator_await_ready(op, n);
}

/* Some operators wait only for each node's readiness, and others also for the cluster check. */
void action_rolling_restart(struct operation *op)
{
    bool checks = operator_pick(op, 2) == 0;
    for (unsigned id = 1; id < IDS_MAX; id++) {
        if (op->members[id] != NULL && checks) {
            action_await_dispensable(op, op->members[id]);
        }
        if (op->members[id] != NULL) {
            action_restart_node(op, op->members[id]);
        }
    }
}

/* ---- placement ---- */

void action_rebalance(struct operation *op)
{
    Sluice__Rebalance m = SLUICE__REBALANCE__INIT;
    for (unsigned i = 0; i < 3; i++) {
        m.dry_run = i == 0;
        operator_request(op, FRAME_REBALANCE, &m.base, NULL);
        operator_sleep(op, operator_pick(op, 4000));
    }
}

/* A transfer may be refused, for example because the node has no replica. */
void action_transfer_leaders(struct operation *op)
{
    for (unsigned i = 0; i < 2 * count_members(op); i++) {
        Sluice__Transfer m = SLUICE__TRANSFER__INIT;
        m.shard = operator_pick(op, PROBE_SHARDS);
        m.to_node = operator_pick(op, 4) == 0 ? 0 : machines_pick_member(op)->number;
        const struct sluice_call_options options = {
            .timeout_ms = 2000, .stream = i % 2 == 0 ? "s" : PROBE_STREAM, .shard = m.shard};
        operator_request(op, FRAME_TRANSFER, &m.base, &options);
        operator_sleep(op, operator_pick(op, 1000));
    }
}
