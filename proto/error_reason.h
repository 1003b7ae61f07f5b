/* error_reason.h: the reasons of errors on the wire (SLUICE_REASONS in error.h).
 *
 * Programs decide by codes and reasons, and never by the text of a message. Nodes of release 0.4.0
 * and earlier send no reasons, so error_reason.c recognizes their messages. Those phrases are
 * copies: today's messages can change freely. */
#ifndef SLUICE_ERROR_REASON_H
#define SLUICE_ERROR_REASON_H

#include <stdbool.h>
#include <stdint.h>

#include "proto/error.h"
#include "sluice.pb-c.h"

/* Returns the error code that a reason refines, or 0 for a reason without one. */
int error_reason_code(enum sluice_reason reason);
/* Returns the reason of an earlier error if it can belong to this code, and otherwise NONE. */
enum sluice_reason error_reason_for(int code, enum sluice_reason earlier);

/* Returns the error's reason, and stores its number. `e` and `number` may be NULL. */
enum sluice_reason error_get_reason(const Sluice__Error *e, uint64_t *number);
/* These return the reasons in the description of a store. */
enum sluice_reason error_get_damage_reason(const Sluice__StoreDamage *damage);
enum sluice_reason error_get_node_reason(const Sluice__StoreNode *node);

/* These texts are stored without a reason, so they cannot change. */
#define JOB_FUNCTIONS_OFF "functions are disabled on this worker: its setting 'functions' is off"
bool error_is_functions_off(const Sluice__JobState *state);
bool error_point_precedes_change(const Sluice__RestorePoint *point);

#endif
