/* disaster.h: the profile `disaster`, which loses several nodes and recovers (README.md). */
#ifndef SLUICE_TESTS_SIM_DISASTER_H
#define SLUICE_TESTS_SIM_DISASTER_H

#include "tests/sim/world.h"

/* Runs the seed, from the cluster's formation to the verdict. */
void disaster_run(struct world *w);
/* Prints the counts of all seeds. Returns false if so many seeds should have reached more. */
bool disaster_print_summary(const uint64_t counts[DISASTER_COUNTS], uint64_t seeds);

#endif
