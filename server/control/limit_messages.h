/* Explains refusals by the cluster's limits on streams, shards and metadata, and refuses a change
 * whose internal streams would not fit. The state machine enforces the limits, but returns only a
 * code. Each function that returns a message writes it to `err`. */
#ifndef SLUICE_CONTROL_LIMIT_MESSAGES_H
#define SLUICE_CONTROL_LIMIT_MESSAGES_H

#include "server/control/controller_impl.h"

/* Returns true if that many more shards are within the cluster's limit. */
bool limit_fits_shards(const struct controller *c, uint64_t shards);
/* Returns true if that many more streams and shards fit. Otherwise fills `err` with the message,
 * which begins with `action`, such as "cannot create the job". */
bool limit_fits(const struct controller *c, uint64_t streams, uint64_t shards, const char *action,
                char err[ERR_MAX]);
const char *limit_explain_shards(const struct controller *c, const char *action, char err[ERR_MAX]);
/* Explains TOO_LARGE for the creation of a stream. */
const char *limit_explain_creation(const struct controller *c, const char *action,
                                   char err[ERR_MAX]);
/* Explains TOO_LARGE for a restore, which any of the three limits can cause. */
const char *limit_explain_restore(const struct controller *c, char err[ERR_MAX]);

/* Fails a call whose stream the state machine did not create, and names the limit, if any. */
void limit_fail_creation(struct call *call, int code);
/* Fails a call whose change of a stream's settings the state machine refused. */
void limit_fail_update(struct call *call, int code);
/* Fails a call because the cluster's tags, policies and columns are at their limit. */
void limit_fail_metadata(struct call *call);

/* Returns false and fails the call if its entry would fit, but not the internal streams that the
 * reconciler must then create. */
bool limit_admit_call(struct call *call, const struct controller_entry *e);

#endif
