/* operator.h: the profile `operator`, in which an operator changes the cluster amid faults.
 * README.md describes the actions and the checkers. */
#ifndef SLUICE_TESTS_SIM_OPERATOR_H
#define SLUICE_TESTS_SIM_OPERATOR_H

#include "tests/sim/world.h"

struct operation;

/* Turns the world's nodes into machines, and starts a cluster on some of them. */
struct operation *operator_install(struct world *w);
/* Runs the simulation. Begins actions until `until_ns`, and then waits for the cluster to converge.
 * Returns false after an anomaly, which may leave an action unfinished. */
bool operator_run(struct operation *op, uint64_t until_ns);

#endif
