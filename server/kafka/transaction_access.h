/* The front's checks of a request that names a transactional id (X11, X12). */
#ifndef SLUICE_KAFKA_TRANSACTION_ACCESS_H
#define SLUICE_KAFKA_TRANSACTION_ACCESS_H

#include "server/access/actions.h"
#include "server/kafka/call.h"

/* Checks the id, the caller's permission and the feature level, and audits a denial. Returns 0, or
 * the error for the call's kind of request, and then sets *message. */
int16_t kafka_transaction_check_access(struct kafka_call *call, enum kafka_group_action action,
                                       const char *id, const char **message);

#endif
