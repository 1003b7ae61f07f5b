/* See budget.h. */
#include "server/kafka/produce/budget.h"

#include "proto/base.h"

enum { WORK_PER_TURN = 8 << 20, PAUSE_MS = 1 };

static void end_pause(struct env_timer *t)
{
    struct kafka_budget *b = container_of(t, struct kafka_budget, timer);
    b->work = 0;
    b->gate->closed = false;
    gate_wake(b->gate);
}

void kafka_budget_init(struct kafka_budget *b, struct gate *gate)
{
    *b = (struct kafka_budget){.gate = gate};
    if (env_timer_init(gate->lane->env, &b->timer, end_pause) != 0) {
        memory_exhausted(NULL, sizeof b->timer);
    }
}

void kafka_budget_deinit(struct kafka_budget *b)
{
    sluice_assert(b->gate->pool.used == 0 && b->gate->waiters.n == 0);
    b->gate->closed = false;
    env_timer_close(&b->timer);
}

void kafka_budget_charge(struct kafka_budget *b, uint64_t work)
{
    b->work += work;
    if (b->work >= WORK_PER_TURN && !b->gate->closed) {
        b->gate->closed = true;
        env_timer_start_ms(&b->timer, PAUSE_MS);
    }
}
