/* env_sim_hang.c: disks that hang without an error, and loops that are blocked. The events that a
 * hang holds back are parked like those of a paused process, so each queue keeps its order. */
#include "env_sim_impl.h"

static unsigned hang_of(const struct sim_loop *l)
{
    const struct sim_host *h = l->proc->host;
    return !l->proc->client && (h->hang_lanes >> (l->env.lane % 64) & 1) != 0 ? h->hang : 0;
}

void sim_host_hang(struct sim_host *h, unsigned what, uint64_t lanes)
{
    h->hang = what;
    h->hang_lanes = lanes;
    if (h->proc == NULL) {
        return;
    }
    for (struct sim_loop *l = h->proc->loops; l != NULL; l = l->next) {
        l->blocked_by &= hang_of(l);
    }
    sim_process_unpark(h->proc);
}

struct sim_loop *sim_blocking_call(struct env *e, enum sim_hang kind)
{
    struct sim_loop *l = sim_loop_of(e);
    if (!l->in_job) {
        l->blocked_by |= hang_of(l) & kind;
    }
    return l;
}

bool sim_event_hangs(const struct sim_loop *l, const struct sim_event *ev)
{
    unsigned hang = hang_of(l);
    if (l->blocked_by != 0 || (hang & SIM_HANG_LOOP) != 0) {
        return true;
    }
    uint64_t queue = ENV_QUEUES;
    if (ev->kind == SIM_EV_IO) {
        const struct env_io *io = ev->a;
        queue = (uint64_t)((const struct sim_queue *)io->impl - l->queues);
    } else if (ev->kind == SIM_EV_JOB_WORK || ev->kind == SIM_EV_JOB_DONE) {
        queue = ev->u;
    }
    if (queue == ENV_QUEUE_READ) {
        return (hang & SIM_HANG_READS) != 0;
    }
    return (queue == ENV_QUEUE_SYNC || queue == ENV_QUEUE_BULK) && (hang & SIM_HANG_WRITES) != 0;
}

bool sim_queue_busy(struct env *e, enum env_queue q, uint64_t *completed)
{
    const struct sim_queue *queue = &sim_loop_of(e)->queues[q];
    *completed = queue->completed;
    return queue->submitted != queue->completed;
}
