/* The handlers of requests: kafka_handle_produce(), kafka_handle_list_offsets() and so on. call.h
 * has their contract. */
#ifndef SLUICE_KAFKA_HANDLERS_H
#define SLUICE_KAFKA_HANDLERS_H

#include "server/kafka/call.h"

#define X(NAME, name, title, key, min, max) void kafka_handle_##name(struct kafka_call *call);
KAFKA_APIS(X)
#undef X

typedef void (*kafka_handler)(struct kafka_call *call);

/* Returns NULL if the request is not served. ApiVersions then does not announce it. */
kafka_handler kafka_handler_find(const struct kafka_api *api);

#endif
