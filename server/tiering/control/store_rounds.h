/* store_rounds.h: requests to the rounds of the continuous backup, on the controller's leader. */
#ifndef SLUICE_STORE_ROUNDS_H
#define SLUICE_STORE_ROUNDS_H

#include "server/tiering/store/backup_point.h"

struct controller;

/* Returns a time above that of every round so far, and not above the next one's. It differs from
 * controller_time() while that stalls, after the clocks were set back. */
uint64_t store_round_time(struct controller *c);
/* Starts a round as soon as none is running. Requests share rounds. Returns a ticket, which is
 * valid on this node. */
uint64_t store_round_request(struct controller *c, enum backup_reason reason);
/* Returns true once a complete round that began after the request is committed, and then sets
 * `out` unless it is NULL. Below feature level 15 no earlier round stays restorable. */
bool store_round_reached(struct controller *c, uint64_t ticket, struct backup_point *out);
/* Has the next round write both copies of the state again. */
void store_rounds_rewrite_states(struct controller *c);

/* controller_store.c: like store_control_propose(), for a body that is no message. The caller finds
 * the outcome in the map. */
void store_control_propose_bytes(struct controller *c, const char *name, const uint8_t *body,
                                 size_t n);
/* controller_store_window.c: keeps all objects until the present points have expired. It replaces
 * the holds of a lost point. */
void store_window_hold_all(struct controller *c);

#endif
