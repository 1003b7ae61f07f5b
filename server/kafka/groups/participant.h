/* A coordinator's groups as participants of transactions: JOIN, END and CHECK.
 *
 *   TxnOffsetCommit -> JOIN to the transaction's coordinator -> the next batch -> pending offsets
 *
 * An END in between voids the join, and a new term rejects the request (X2). */
#ifndef SLUICE_KAFKA_GROUPS_PARTICIPANT_H
#define SLUICE_KAFKA_GROUPS_PARTICIPANT_H

#include "server/kafka/groups/coordinator_kind.h"

LIST_HEAD(kafka_orphan_checks, kafka_orphan_check);

/* The owner zeroes it and sets `loop`. */
struct kafka_group_participant {
    struct kafka_coordinator *loop;
    LIST_HEAD(, kafka_group_join) joins; /* of requests that have not been applied */
    struct kafka_orphan_checks unsent, sent, orphans;
    size_t n_sent;
};

/* Starts the join for a TxnOffsetCommit. Returns true if the request is resumed later. */
bool kafka_participant_join(struct kafka_group_participant *p, struct kafka_coordinator_request *q);
/* Ends the request's join, if it has one, and gives the operation its result. */
void kafka_participant_close_join(struct kafka_coordinator_request *q);
/* Applies and finishes a request with END. */
void kafka_participant_end(struct kafka_group_participant *p, struct kafka_groups *t,
                           struct kafka_coordinator_request *q);

/* Queries the coordinators of all open transactions, unless the previous pass is running (X3). */
void kafka_participant_check(struct kafka_group_participant *p, const struct kafka_groups *t);
/* Ends the transactions for which no END will come. Call it within a batch. */
void kafka_participant_end_orphans(struct kafka_group_participant *p, struct kafka_groups *t);
/* Cancels the checks. Call it before the table is freed. */
void kafka_participant_cancel_checks(struct kafka_group_participant *p);

#endif
