/* Divides a table among the users of its account, and deletes idle ids. Pure.
 *
 * Ids and participants have separate pools, so that a table full of ids still runs transactions.
 * A decision does not enlarge an item, so it needs neither (X3). */
#ifndef SLUICE_KAFKA_TRANSACTIONS_CAPACITY_H
#define SLUICE_KAFKA_TRANSACTIONS_CAPACITY_H

#include "server/kafka/transactions/transaction.h"

void kafka_transaction_pools_init(struct kafka_transaction_pools *p, struct fair_pools *list);
void kafka_transaction_pools_deinit(struct kafka_transaction_pools *p);

/* These return the bytes that count in the pools. */
size_t kafka_id_cost(const char *id);
size_t kafka_participant_cost(const struct kafka_participant *p);

/* Returns true if the caller may add the id, for which it may have evicted others. */
bool kafka_transactions_admit_id(struct kafka_transactions *t, struct kafka_group_op *op,
                                 const char *id);
/* Returns true if the transaction's user may add participants of this cost. */
bool kafka_transaction_admits_bytes(const struct kafka_transaction *x, size_t bytes);

/* Returns true if the user may list the table now. The work is counted afterward. */
bool kafka_transactions_admit_list(const struct kafka_transactions *t, const char *user);
void kafka_transactions_count_list(const struct kafka_transactions *t, const char *user,
                                   size_t steps);

#endif
