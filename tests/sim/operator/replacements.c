/* replacements.c: actions after which two disks have had one node ID. */
#include "tests/sim/operator/operator_impl.h"

/* The manual promises an exit at the first contact. After a cut, a connect takes up to 4 s. */
enum { EXIT_SECONDS = 6 };
enum { ISOLATION_MS = 40000 };

/* Returns a member for which its zone has a spare machine, or NULL. */
static struct world_node *pick_with_spare(struct operation *op, struct world_node **spare)
{
    for (unsigned attempt = 0; attempt < 8; attempt++) {
        struct world_node *n = machines_pick_member(op);
        *spare = machines_pick_idle(op, machine_zone(n), machine_is_small(n));
        if (*spare != NULL) {
            return n;
        }
    }
    return NULL;
}

static void adopt_machine(struct operation *op, unsigned id, struct world_node *n)
{
    op->forgets_founder = op->forgets_founder && id != 1;
    machines_set_member(op, id, n);
}

static void start_with_empty_disk(struct operation *op, struct world_node *n, unsigned id)
{
    machine_retire(op, n);
    machine_install(op, n, id);
    adopt_machine(op, id, n);
    machine_start(op, n);
}

/* The first node's settings still name no peers, so it forms a second cluster. */
static void form_second_cluster(struct operation *op, struct world_node *n)
{
    machine_retire(op, n);
    machine_install(op, n, 1);
    n->settings.cluster[0] = '\0';
    n->foreign = n->expendable = true;
    machine_start(op, n);
    AWAIT(op, EXIT_SECONDS, "the second cluster to stop", n->idle)
}

void action_replace_disk(struct operation *op)
{
    struct world_node *n = op->forgets_founder ? op->members[1] : machines_pick_member(op);
    unsigned id = n->number;
    action_await_dispensable(op, n);
    if (op->forgets_founder) {
        form_second_cluster(op, n);
    }
    start_with_empty_disk(op, n, id);
    operator_await_ready(op, n);
}

/* ---- the old process keeps running ---- */

/* A cut from the controller's leader alone would not do, because other nodes relay. */
enum old_process_fault { OLD_PAUSED, OLD_ISOLATED, OLD_CANNOT_SEND, OLD_PROCESS_FAULTS };

/* Makes the old process look dead to the controller's leader, or ends that. */
static void set_old_process_fault(struct operation *op, struct world_node *old,
                                  enum old_process_fault fault, bool on)
{
    if (fault == OLD_PAUSED) {
        old->paused = on && old->up;
        sim_process_pause(old->host, old->paused);
        return;
    }
    FOR_EACH_MACHINE(op, n)
    {
        if (n != old) {
            sim_cut(op->world->sim, old->host, n->host, on);
            sim_cut(op->world->sim, n->host, old->host, on && fault == OLD_ISOLATED);
        }
    }
}

/* Renews the fault, which the end of an outage may have repaired. Returns `done`, and then ends
 * the fault instead. */
static bool hold_old_process(struct operation *op, struct world_node *old,
                             enum old_process_fault fault, bool done)
{
    truth_sample(op); /* the process may have run since the last sample */
    set_old_process_fault(op, old, fault, !done);
    return done;
}

static bool has_joined(const struct world_node *n)
{
    return n->node != NULL && n->node->phase == NODE_PHASE_RUNNING;
}

/* The operator believes that a machine has failed, and replaces it. Its process is healthy at
 * first, then fails for just long enough, and returns with its connections. */
void action_replace_machine(struct operation *op)
{
    struct world_node *new, *old = pick_with_spare(op, &new);
    if (old == NULL) {
        return;
    }
    unsigned id = old->number;
    action_await_dispensable(op, old);
    old->expendable = true;
    machine_install(op, new, id);
    adopt_machine(op, id, new);
    machine_start(op, new);
    operator_sleep(op, operator_pick(op, 6000));
    enum old_process_fault fault = operator_pick(op, OLD_PROCESS_FAULTS);
    operator_log(op, "the old process gets fault %d", fault);
    AWAIT(op, STEP_SECONDS, "the replacement to join",
          hold_old_process(op, old, fault, has_joined(new)))
    if (fault == OLD_ISOLATED) { /* clients can still reach it, and must find its successor */
        uint64_t end = operator_now(op) + operator_pick(op, ISOLATION_MS) * MS;
        AWAIT(op, STEP_SECONDS, "time to pass",
              hold_old_process(op, old, fault, operator_now(op) >= end))
    }
    AWAIT(op, EXIT_SECONDS, "the replaced process to exit", old->idle)
    operator_await_ready(op, new);
}

/* ---- copied disks ---- */

static void install_copy(struct operation *op, struct world_node *to, const struct world_node *from,
                         unsigned id)
{
    struct sim_disk_copy *disk = sim_disk_copy(from->host);
    machine_install(op, to, id);
    to->settings.lanes = from->settings.lanes;
    sim_disk_restore(to->host, disk);
    sim_disk_copy_free(disk);
}

/* Starts a copy while the node runs elsewhere. The copy must never become ready, and the node must
 * not exit. The copy exits only once the node has written more, which an idle node never does. */
static void start_unwanted_copy(struct operation *op, struct world_node *n)
{
    n->copy = n->expendable = true;
    machine_start(op, n);
    uint64_t end = operator_now(op) + EXIT_SECONDS * SECOND;
    const bool *ready = &op->ready[n - op->world->nodes];
    AWAIT(op, STEP_SECONDS, "the copy to exit", n->idle || *ready || operator_now(op) >= end)
    if (*ready) {
        operator_fail(op, ANOMALY_DIVERGED, "a copy of node %u's disk is ready", n->number);
    }
    machine_retire(op, n);
}

void action_clone_disk(struct operation *op)
{
    struct world_node *clone, *original = pick_with_spare(op, &clone);
    if (original == NULL) {
        return;
    }
    unsigned id = original->number;
    install_copy(op, clone, original, id);
    if (operator_pick(op, 2) == 0) {
        clone->idle = true;
        operator_sleep(op, operator_pick(op, 2000));
        clone->idle = false;
    }
    start_unwanted_copy(op, clone);
}

/* A node continues from a copy of its disk at another address. The former machine boots later. */
void action_move_disk(struct operation *op)
{
    struct world_node *new, *old = pick_with_spare(op, &new);
    if (old == NULL) {
        return;
    }
    unsigned id = old->number;
    action_await_dispensable(op, old);
    machine_retire(op, old);
    install_copy(op, new, old, id);
    adopt_machine(op, id, new);
    machine_start(op, new);
    operator_await_ready(op, new);
    operator_await_health(op);
    old->number = id;
    old->idle = false;
    start_unwanted_copy(op, old);
}
