/* The handlers of a table's operations. Pure. */
#ifndef SLUICE_KAFKA_TRANSACTIONS_OPERATIONS_H
#define SLUICE_KAFKA_TRANSACTIONS_OPERATIONS_H

#include "server/kafka/transactions/transaction.h"

/* A handler fills in the response, and returns 0, a Kafka error or one of these. */
enum {
    KAFKA_RESPOND_AFTER_END = INT16_MAX,   /* succeed once the id has no ending transaction */
    KAFKA_APPLY_AFTER_END = INT16_MAX - 1, /* nothing has changed; run the handler again then */
    KAFKA_STEP_COMMITTED = INT16_MAX - 2   /* the result of CHECK for a completed commit */
};

/* An operation in a table. It is allocated in the operation's arena. */
struct kafka_transaction_call {
    struct kafka_transactions *table;
    struct kafka_group_op *op;
    const Sluice__KafkaCoordinate *message;
    Sluice__KafkaCoordinateReply *reply;
    struct kafka_transaction *x; /* NULL if the table lacks the id */

    int16_t result;      /* of the handler */
    uint64_t arrived_ms; /* monotonic */
    uint64_t batch;      /* in which the handler ran */
    STAILQ_ENTRY(kafka_transaction_call) next;
};

/* epochs.c */

/* Returns 0 if the producer is the current one of `x`, which may be NULL. Otherwise it returns
 * PRODUCER_FENCED, INVALID_PRODUCER_ID_MAPPING, or UNKNOWN_PRODUCER_ID if it may continue an
 * outdated id (recovery.h). Clients then abort, and request a new epoch. */
int16_t kafka_transaction_check_producer(const struct kafka_transaction *x, int64_t id,
                                         int64_t epoch);
int16_t kafka_transaction_init_producer(struct kafka_transaction_call *call);
int16_t kafka_transaction_end(struct kafka_transaction_call *call);

/* joins.c */

/* Returns true if the map has all partitions of the request. */
bool kafka_map_has_added_partitions(const struct cluster_map *map, const char *account,
                                    const struct kafka_add_partitions_to_txn_request *q);
int16_t kafka_transaction_add_partitions(struct kafka_transaction_call *call);
int16_t kafka_transaction_add_offsets(struct kafka_transaction_call *call);
/* Serves JOIN and CHECK. The table converts the error to the step's result. */
int16_t kafka_transaction_step(struct kafka_transaction_call *call);

/* describe.c */

int16_t kafka_transactions_list(struct kafka_transaction_call *call);
int16_t kafka_transaction_describe(struct kafka_transaction_call *call);
/* Serves a native query. The reply is in the operation's arena, and points into the table. */
Sluice__KafkaTransactionsReply *kafka_transactions_summarize(const struct kafka_transactions *t,
                                                             struct kafka_group_op *op,
                                                             const Sluice__KafkaTransactions *q);

#endif
