/* Assigns the slots of coordinators to the brokers that list them. */
#ifndef SLUICE_KAFKA_GROUPS_DISCOVERY_H
#define SLUICE_KAFKA_GROUPS_DISCOVERY_H

#include "server/kafka/call.h"

/* Returns true if this broker lists the slot in ListGroups and ListTransactions, which clients send
 * to every broker. */
bool kafka_broker_lists_slot(const struct kafka_call *call, unsigned slot);

#endif
