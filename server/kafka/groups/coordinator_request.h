/* A KAFKA_COORDINATE request on the coordinator's lane: decoding, authorization and the reply. */
#ifndef SLUICE_KAFKA_GROUPS_COORDINATOR_REQUEST_H
#define SLUICE_KAFKA_GROUPS_COORDINATOR_REQUEST_H

#include "proto/util/fair_queue.h"
#include "server/kafka/groups/authorize.h"
#include "server/shard/shard.h"
#include "sluice.pb-c.h"

struct kafka_coordinator;
struct kafka_lag_run;

struct kafka_coordinator_request {
    struct kafka_group_op op; /* without an `api` for a native query */
    struct request *native;
    Sluice__KafkaCoordinate *message;
    struct kafka_group_caller caller;
    char account[16];

    /* The coordinator's fields. */
    struct kafka_coordinator *coordinator;
    struct kafka_lag_run *lag;
    struct fair_entry turn;
    struct fair_share *queue_share, *bytes_share;
};

/* Decodes and authorizes a request for the hidden stream `own`. Returns NULL if it was refused. */
struct kafka_coordinator_request *kafka_coordinator_request_open(struct request *r,
                                                                 const struct map_stream *own);
/* Applies the request to the table, which then has it until it appears in `finished`. */
void kafka_coordinator_request_apply(struct kafka_coordinator_request *q, struct kafka_groups *t);
/* Sends the result if `code` is 0, or else that error, and frees the request. */
void kafka_coordinator_request_reply(struct kafka_coordinator_request *q, struct shard *s,
                                     int code);

#endif
