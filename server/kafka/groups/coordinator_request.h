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
    struct kafka_group_op op; /* without an `api` for a native request or a step */
    struct request *native;
    Sluice__KafkaCoordinate *message;
    Sluice__KafkaCoordinateReply reply; /* its body is taken from op.encoded */
    bool is_framed;                     /* by kafka_coordinator_request_finish() */
    int refusal;                        /* an error code that replaces the reply */
    const char *refusal_message;
    struct kafka_group_caller caller;
    char account[16];

    /* The coordinator's fields. */
    struct kafka_coordinator *coordinator;
    struct kafka_lag_run *lag;
    struct kafka_group_join *join;
    struct fair_entry turn;
    struct fair_share *queue_share, *bytes_share;
};

/* Decodes and authorizes a request. Returns NULL if it was refused. */
struct kafka_coordinator_request *kafka_coordinator_request_open(struct kafka_coordinator *c,
                                                                 struct request *r);
/* Finishes a request during a batch, with a reply that need not outlive the call. */
void kafka_coordinator_request_finish(struct kafka_coordinator_request *q,
                                      const Sluice__KafkaCoordinateReply *reply);
/* Sends the result if `code` is 0, or else that error, and frees the request. */
void kafka_coordinator_request_reply(struct kafka_coordinator_request *q, struct shard *s,
                                     int code);

#endif
