/* controller_pools.h: divides the controller's state, calls and time among users.
 *
 * The leader checks shares before it proposes an entry. The state machine knows only the cluster's
 * limits, so what a user already has is never affected. */
#ifndef SLUICE_CONTROL_CONTROLLER_POOLS_H
#define SLUICE_CONTROL_CONTROLLER_POOLS_H

#include "server/control/controller_impl.h"
#include "server/control/state_usage.h"

struct controller_pools {
    struct state_usage state;
    struct fair_pool calls;     /* in flight on this node */
    struct fair_pool forwards;  /* calls that the leader has */
    struct fair_pool read_time; /* microseconds in this tick */
    struct fair_pool steps;     /* entries of the reconciler's current pass */
    /* These only report what is counted elsewhere. */
    struct fair_pool session_policies, history_series, history_bytes, usage_bytes;
    uint64_t swept_ms, counted_ms;
};

/* ---- controller_pools.c ---- */

void controller_pools_open(struct controller *c);
void controller_pools_close(struct controller *c);
/* Updates the pools of the state to the controller's map, which must exist. */
void controller_pools_count_state(struct controller *c);
void controller_pools_tick(struct controller *c);
/* Returns true for a pool of the replicated state, which every node reports in full. */
bool controller_pool_is_replicated(const char *name);

/* Adds a new call to the controller's list, in which users take turns. Returns false with
 * call->reason if it must be refused. It is counted in `calls` in either case. */
bool call_enqueue(struct call *call);
/* Returns true if the caller may take more of the pool. Otherwise the call waits, or has failed. */
bool call_admit_or_delay(struct call *call, struct fair_pool *pool);
/* Runs `serve` if the caller has time left in this tick. Otherwise it delays the call. */
void call_serve_in_turn(struct call *call, void (*serve)(struct call *call));

/* ---- state_shares.c ---- */

/* Sets the holder of an object that the entry enlarges. Returns true if the entry fits its holder's
 * shares. Otherwise the call has failed. */
bool state_shares_admit_call(struct call *call, struct controller_entry *e);
/* Returns true if the reconciler may propose the entry, as one of `limit` in this pass. */
bool state_shares_admit_step(struct controller *c, const struct controller_entry *e,
                             uint64_t limit);
/* Returns a malloc'ed value for proposal.demand, or NULL if the entry adds nothing. */
struct state_demand *state_shares_measure(const struct controller *c,
                                          const struct controller_entry *e);

#endif
