/* Aborts a transaction at its participants, for an operator whose coordinator is lost. */
#ifndef SLUICE_KAFKA_TRANSACTIONS_NATIVE_FORCE_H
#define SLUICE_KAFKA_TRANSACTIONS_NATIVE_FORCE_H

#include "sluice.pb-c.h"

struct request;

/* Serves and audits an authorized KAFKA_TRANSACTION_ABORT. Takes *message, and sets it to NULL. */
void kafka_transaction_force_abort(struct request *r, Sluice__KafkaTransactionAbort **message);

#endif
