/* Finds out whether one of an application's lease tables has DynamoDB's deletion protection. */
#ifndef SLUICE_COMMON_TABLE_PROTECTION_H
#define SLUICE_COMMON_TABLE_PROTECTION_H

#include "proto/lease_table.h"
#include "sluice.pb-c.h"

enum { TABLE_DEFINITION_KEY_MAX = 256 };

struct table_protection_request {
    Sluice__Items message; /* it points to the other members */
    ProtobufCBinaryData keys[LEASE_TABLES_MAX];
    char texts[LEASE_TABLES_MAX][TABLE_DEFINITION_KEY_MAX];
};

/* Prepares a request for the tables' definitions. `application` has no prefix. */
void table_protection_prepare(struct table_protection_request *r, const char *application);
/* Returns the name of a protected table, which points into `r`, or NULL. */
const char *table_protection_find(const struct table_protection_request *r,
                                  const Sluice__ItemsReply *reply);

#endif
