/* transaction_client.h: routes a producer's requests to leaders and coordinators, one at a time.
 * Like Kafka's clients, it keeps its connections, and finds a target again only after an error. */
#ifndef SLUICE_TESTS_SIM_TRANSACTION_CLIENT_H
#define SLUICE_TESTS_SIM_TRANSACTION_CLIENT_H

#include "tests/sim/operator/kafka_connection.h"
#include "tests/sim/operator/transactions.h"

/* The lower targets are the partitions of both streams. */
enum { TARGET_COORDINATOR = TXN_PARTITIONS, TARGET_GROUP, TARGETS };

static inline const char *target_topic(unsigned target)
{
    return txn_streams[target % TXN_STREAMS];
}

static inline int32_t target_partition(unsigned target)
{
    return (int32_t)(target / TXN_STREAMS);
}

struct txn_client {
    struct probe balancer; /* selects the machine for Metadata and FindCoordinator */
    const struct txn_id *id;
    const struct world_node *routes[TARGETS]; /* NULL: unknown */
    struct kafka_client *connections[WORLD_NODES_MAX];
    const struct world_node *server; /* of the current attempt; NULL: there is none */
    uint64_t began_at;
    bool in_flight;
};

struct txn_event {
    struct kafka_client *writable; /* the caller must now send its request there */
    const void *response;          /* valid until the next poll */
    bool failed;                   /* the request may still take effect */
};

/* Advances a request. The target must stay the same until there is a response or a failure. */
struct txn_event txn_client_poll(struct txn_client *client, unsigned target);
/* Closes all connections. No request may be in flight. */
void txn_client_disconnect(struct txn_client *client);

#endif
