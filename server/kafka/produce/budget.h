/* Limits the memory and the time that a lane spends on converted batches. A small request can hold
 * thousands of compressed batches of 64 MiB each, so the limits on requests do not suffice. */
#ifndef SLUICE_KAFKA_BUDGET_H
#define SLUICE_KAFKA_BUDGET_H

#include "proto/list.h"
#include "storage/env.h"

/* Zero it and set `resume`. */
struct kafka_budget_waiter {
    void (*resume)(struct kafka_budget_waiter *w);
    bool waiting;
    TAILQ_ENTRY(kafka_budget_waiter) queue;
};

struct kafka_budget {
    uint64_t held, held_max; /* bytes of converted batches in flight */
    uint64_t work;           /* bytes decompressed or hashed since the last pause */
    TAILQ_HEAD(, kafka_budget_waiter) waiters;
    const struct kafka_budget_waiter *resuming;
    struct env_timer timer;
    bool timer_running;
};

void kafka_budget_init(struct kafka_budget *b, struct env *env, uint64_t held_max);
void kafka_budget_deinit(struct kafka_budget *b);
/* Returns true if one batch may be converted now. Otherwise queues the waiter, which is resumed in
 * a later turn and must stay valid until then. */
bool kafka_budget_admit(struct kafka_budget *b, struct kafka_budget_waiter *w);
void kafka_budget_charge(struct kafka_budget *b, uint64_t held, uint64_t work);
void kafka_budget_release(struct kafka_budget *b, uint64_t held);

#endif
