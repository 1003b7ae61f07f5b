/* The fields that all requests for a transaction's coordinator have, under different names. */
#ifndef SLUICE_KAFKA_TRANSACTIONS_REQUEST_FIELDS_H
#define SLUICE_KAFKA_TRANSACTIONS_REQUEST_FIELDS_H

#include "server/kafka/protocol/codec.h"

/* Returns the request's transactional id, or "" unless it has exactly one. */
const char *kafka_transaction_request_id(const struct kafka_api *api, const void *request);
/* Sets the error in a response that has its defaults, for each partition if it lists them. */
void kafka_transaction_response_fail(const struct kafka_api *api, const void *request,
                                     void *response, struct arena *arena, int16_t error);

#endif
