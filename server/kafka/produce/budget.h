/* Limits the time that a lane spends on conversions. A small request can hold thousands of
 * compressed batches of 64 MiB each, so the limits on requests do not suffice. */
#ifndef SLUICE_KAFKA_BUDGET_H
#define SLUICE_KAFKA_BUDGET_H

#include "server/lane/gate.h"

struct kafka_budget {
    struct gate *gate; /* admits the conversions, and is closed during a pause */
    uint64_t work;     /* bytes decompressed or hashed since the last pause */
    struct env_timer timer;
};

void kafka_budget_init(struct kafka_budget *b, struct gate *gate);
void kafka_budget_deinit(struct kafka_budget *b);
void kafka_budget_charge(struct kafka_budget *b, uint64_t work);

#endif
