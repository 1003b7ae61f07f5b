/* lease_table.h: how lease tables (server/aws/dynamodb) are stored in an application's items.
 *
 *   t/TABLE       the definition: a DynamoDB TableDescription in JSON, with the members below
 *   t/TABLE/KEY   a row: an item in DynamoDB's JSON, followed by a write marker
 *   t/            empty; a table was deleted, so the application may be unused */
#ifndef SLUICE_LEASE_TABLE_H
#define SLUICE_LEASE_TABLE_H

#define LEASE_TABLE_KEYS "t/"

/* A table's name is its application's with one of these suffixes, which KCL 3.1 uses. */
#define LEASE_TABLE_SUFFIXES "", "-CoordinatorState", "-WorkerMetricStats"
enum { LEASE_TABLES_MAX = 3 };

/* Members of a definition that are not part of a TableDescription. */
#define LEASE_TABLE_TTL "TimeToLiveAttribute"      /* the name of an attribute */
#define LEASE_TABLE_TAGS "Tags"                    /* an object of strings */
#define LEASE_TABLE_RECOVERY "PointInTimeRecovery" /* the specification as it was given */
#define LEASE_TABLE_DELETING "Deleting"            /* true: the rows are being removed */

#endif
