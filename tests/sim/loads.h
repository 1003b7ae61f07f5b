/* loads.h: an on-demand stream in a simulated world, and the changing load that it must scale
 * to. */
#ifndef SLUICE_TESTS_SIM_LOADS_H
#define SLUICE_TESTS_SIM_LOADS_H

#include "client/sluice.h"
#include "tests/sim/world.h"

enum {
    LOADS_KEYS = 1000,
    /* outstanding puts per producer; one shard absorbs those of all producers in 8 s */
    LOADS_OPEN_MAX = 100
};

struct loads;

/* Starts the first load immediately. Must be called in the producers' simulated process, like the
 * functions below that take no world. */
struct loads *loads_begin(struct world *w, struct env *env, struct sluice_client *client);
void loads_create(struct world *w, struct sluice_client *client, sluice_call_cb cb, void *user);
uint64_t loads_key(struct loads *l);         /* returns the key for the next record */
unsigned loads_per_s(const struct loads *l); /* returns the current rate in records per second */
size_t loads_record_bytes(const struct loads *l);

/* Drops to the idle load. The driver calls it when the faults are over. */
void loads_go_idle(struct loads *l);
/* Returns whether the stream is on-demand, has the minimum shard count and has no resharding in
 * progress. */
bool loads_scaled_down(struct world *w);
/* fails the run with the stream's current state */
void loads_report_not_scaled_down(struct world *w);

#endif
