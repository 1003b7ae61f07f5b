/* See budget.h. */
#include "server/kafka/produce/budget.h"

#include "proto/base.h"

enum { WORK_PER_TURN = 8 << 20, PAUSE_MS = 1 };

static bool has_capacity(const struct kafka_budget *b)
{
    return b->held < b->held_max && b->work < WORK_PER_TURN;
}

static void schedule_waiters(struct kafka_budget *b)
{
    if (!b->timer_running && !TAILQ_EMPTY(&b->waiters) && b->held < b->held_max) {
        b->timer_running = true;
        env_timer_start_ms(&b->timer, PAUSE_MS);
    }
}

static void resume_waiters(struct env_timer *t)
{
    struct kafka_budget *b = container_of(t, struct kafka_budget, timer);
    b->work = 0;
    while (has_capacity(b) && !TAILQ_EMPTY(&b->waiters)) {
        struct kafka_budget_waiter *w = TAILQ_FIRST(&b->waiters);
        TAILQ_REMOVE(&b->waiters, w, queue);
        w->waiting = false;
        b->resuming = w;
        w->resume(w);
    }
    b->resuming = NULL;
    b->timer_running = false;
    schedule_waiters(b);
}

void kafka_budget_init(struct kafka_budget *b, struct env *env, uint64_t held_max)
{
    *b = (struct kafka_budget){.held_max = held_max};
    TAILQ_INIT(&b->waiters);
    if (env_timer_init(env, &b->timer, resume_waiters) != 0) {
        memory_exhausted(NULL, sizeof b->timer);
    }
}

void kafka_budget_deinit(struct kafka_budget *b)
{
    sluice_assert(b->held == 0 && TAILQ_EMPTY(&b->waiters));
    env_timer_close(&b->timer);
}

bool kafka_budget_admit(struct kafka_budget *b, struct kafka_budget_waiter *w)
{
    if (has_capacity(b) && (TAILQ_EMPTY(&b->waiters) || b->resuming == w)) {
        return true;
    }
    if (!w->waiting) {
        w->waiting = true;
        TAILQ_INSERT_TAIL(&b->waiters, w, queue);
    }
    schedule_waiters(b);
    return false;
}

void kafka_budget_charge(struct kafka_budget *b, uint64_t held, uint64_t work)
{
    b->held += held;
    b->work += work;
}

void kafka_budget_release(struct kafka_budget *b, uint64_t held)
{
    b->held -= held;
    schedule_waiters(b);
}
