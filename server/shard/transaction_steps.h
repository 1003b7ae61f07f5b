/* How a participant, which is a shard or a consumer group, reaches a transaction's coordinator. */
#ifndef SLUICE_SHARD_TRANSACTION_STEPS_H
#define SLUICE_SHARD_TRANSACTION_STEPS_H

#include "proto/internal_stream.h"
#include "server/front/front.h"

/* Returns the number of the hidden stream that stores an id. The function never changes. */
unsigned transaction_slot(const char *transactional_id);
struct internal_name transaction_stream_name(unsigned slot);

/* Sends JOIN or CHECK once, as the node. Returns a call as front_shard_call() does, or NULL if the
 * lane is closing or its map lacks the coordinator's stream. */
struct front_shard_call *transaction_step_send(struct lane *l, const char *account,
                                               Sluice__TransactionStep *step, front_shard_cb cb,
                                               void *user);
/* Returns the reply in such a call's result. A call that failed has the result RETRY. */
Sluice__TransactionStepReply transaction_step_reply(const struct front_shard_result *result);

#endif
