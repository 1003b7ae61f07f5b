/* Transactions after a recovery of their coordinator or of a participant (X16, X17). Pure.
 *
 * An id is *outdated* if its producer id is older than the coordinator's last recovery. Epochs,
 * participants and decisions of that producer id may have been lost, so it is never used again. */
#ifndef SLUICE_KAFKA_TRANSACTIONS_RECOVERY_H
#define SLUICE_KAFKA_TRANSACTIONS_RECOVERY_H

#include "server/kafka/transactions/transaction.h"

/* `x` may be NULL. */
bool kafka_transaction_is_outdated(const struct kafka_transaction *x);
/* Aborts the ongoing transaction of an outdated id. `x` may be NULL. */
void kafka_transaction_abort_outdated(struct kafka_transaction *x);
/* Returns true if a participant may have lost changes since the transaction began. */
bool kafka_transaction_has_recovered_participant(const struct kafka_transaction *x);

#endif
