/* kafka_addresses.h: the addresses that nodes advertise to Kafka clients, in the list of nodes. */
#ifndef SLUICE_CLI_KAFKA_ADDRESSES_H
#define SLUICE_CLI_KAFKA_ADDRESSES_H

#include "client/cli/cli.h"

enum { KAFKA_ADDRESSES_SIZE = 2048 };

/* Returns the address of the listener DEFAULT and the others as NAME://host:port, or "-". */
const char *kafka_addresses_text(const Sluice__NodeInfo *n, char text[KAFKA_ADDRESSES_SIZE]);
/* Adds the keys "kafka" (DEFAULT's address) and "kafka_listeners" (the others), if there are any.
 * Returns `object`. */
json_t *kafka_addresses_add_json(json_t *object, const Sluice__NodeInfo *n);
/* Returns true if a running node serves Kafka clients. */
bool kafka_addresses_exist(const Sluice__ClusterStatusReply *r);
/* Warns of running nodes that lack a listener, share its address, or differ in its protocol. */
void kafka_addresses_warn(const Sluice__ClusterStatusReply *r);

#endif
