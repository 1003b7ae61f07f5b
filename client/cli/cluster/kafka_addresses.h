/* kafka_addresses.h: the addresses that nodes advertise to Kafka clients, in the list of nodes. */
#ifndef SLUICE_CLI_KAFKA_ADDRESSES_H
#define SLUICE_CLI_KAFKA_ADDRESSES_H

#include "client/cli/cli.h"

enum { KAFKA_ADDRESS_SIZE = 272 };

/* Returns `text`, which is set to HOST:PORT, or to "" if the node has no Kafka port. */
const char *kafka_address_text(const Sluice__NodeInfo *n, char text[KAFKA_ADDRESS_SIZE]);
/* Returns true if any running node has a Kafka port. */
bool kafka_addresses_exist(const Sluice__ClusterStatusReply *r);
/* If so, warns on stderr about each running node that has no address of its own. */
void kafka_addresses_warn(const Sluice__ClusterStatusReply *r);

#endif
