/* workers.h: client processes that run with the simulated cluster. While faults hit the nodes, the
 * workers die, pause and recover. Optionally they are also partitioned from all nodes for a while,
 * so that their requests arrive late. */
#ifndef SLUICE_TESTS_SIM_WORKERS_H
#define SLUICE_TESTS_SIM_WORKERS_H

#include "tests/sim/world.h"

enum { WORKERS = 3 };

/* Calls `then` as soon as the cluster has reached the current feature level, which applications
 * need. */
void workers_await_level(struct world *w, void (*then)(void *arg), void *arg);

/* Starts WORKERS processes. `main` runs on a new event loop, with the worker's entry of `args`,
 * each time a process starts. `cuts` enables partitions. All workers run again after the last
 * fault. */
void workers_start(struct world *w, void (*main)(struct env *env, void *arg), void *args[WORKERS],
                   bool cuts);

#endif
