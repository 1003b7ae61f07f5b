/* Measures how far groups lag behind the ends of their partitions, one group after the other. */
#ifndef SLUICE_KAFKA_GROUPS_LAG_H
#define SLUICE_KAFKA_GROUPS_LAG_H

#include "server/kafka/groups/table.h"

struct kafka_lag_run;
struct lane;

struct kafka_lag_options {
    struct lane *lane;
    struct kafka_groups *table; /* it must outlive the run, and so must `group` */
    const char *group;          /* "": all groups without a recent measurement */
    uint64_t deadline_ms;       /* no request starts after this monotonic time */
    void (*done)(void *arg);    /* runs in a later turn, when the run has been freed */
    void *arg;
};

/* Returns NULL if there is nothing to wait for. `done` then does not run. */
struct kafka_lag_run *kafka_lag_start(const struct kafka_lag_options *options);
/* Frees a run without calling `done`. NULL is allowed. */
void kafka_lag_cancel(struct kafka_lag_run *run);

#endif
