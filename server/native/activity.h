/* activity.h: gathers who uses what from all nodes and lanes. */
#ifndef SLUICE_NATIVE_ACTIVITY_H
#define SLUICE_NATIVE_ACTIVITY_H

#include "server/lane/lane.h"

enum { ACTIVITY_REQUESTS_MAX = 32 }; /* in flight; each has one request to every other node */

/* Receives a reply that is valid during the call, or an error code with its reason. */
typedef void (*activity_cb)(void *arg, int code, const char *err,
                            const Sluice__ActivityReply *reply);

/* Reports as much of the query as the caller may see. `done` runs once on this lane, possibly
 * inside this function. The caller and the query are copied. */
void activity_request(struct lane *l, const struct caller *caller, const Sluice__Activity *query,
                      activity_cb done, void *arg);

#endif
