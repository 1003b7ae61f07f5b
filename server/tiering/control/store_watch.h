/* store_watch.h: the controller's leader watches a store's owner before a restore or a take-over
 * replaces it (../store/owner_watch.h).
 *
 * A watch outlasts a call, so the client repeats its request. One that sets `owner_mark` gets an
 * OwnerWatch meanwhile. An earlier release would take that reply for success, and gets an error
 * that it retries. The leader has one watch at a time, and a new leader starts again. */
#ifndef SLUICE_TIERING_CONTROL_STORE_WATCH_H
#define SLUICE_TIERING_CONTROL_STORE_WATCH_H

#include "server/tiering/control/store_control_impl.h"

/* Returns true if a watch of this URL has not found the owner silent. It has then replied to the
 * call, or made it wait. `mark` is the request's owner_mark. */
bool store_watch_defers(struct call *call, const char *url, const char *mark);

/* Returns true if the store of `config` may be claimed, and sets *owner to the owner that was
 * silent. Otherwise the caller repeats the call with call_wait(). `newest` is the newest backup. */
bool store_watch_permits_restore(struct controller *c, const Sluice__StoreConfig *config,
                                 const char *mark, const struct adoption *newest, uint32_t *owner);
/* Returns true if the cluster may take its store over. Otherwise it has replied to the call, or
 * made it wait. */
bool store_watch_permits_take_over(struct call *call, const char *mark);

/* Returns true if `name` is the challenge of this leader's own watch. */
bool store_watch_has_challenge(const struct controller *c, const char *name);
void store_watch_tick(struct controller *c);
void store_watch_cancel(struct controller *c);

/* Returns the contents of this cluster's claims, which the caller frees. In
 * controller_store_claim.c. */
uint8_t *store_claim_own_text(const struct controller *c, size_t *len);

#endif
