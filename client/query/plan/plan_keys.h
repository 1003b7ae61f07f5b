/* plan_keys.h: SQL for result keys that Kafka clients see differently (result_key.h). */
#ifndef SLUICE_QUERY_PLAN_KEYS_H
#define SLUICE_QUERY_PLAN_KEYS_H

#include "client/query/plan/planner.h"

/* These functions return `key` unchanged unless p->kafka_keys is set. `key` is SQL for the
 * documented key, and the other strings are names of columns. */

/* Adds the Kafka key `bytes`, a BLOB, unless it is NULL. */
const char *key_add_bytes(struct planner *p, const char *key, const char *bytes);
/* Adds the Kafka key for a column that the user has named partition_key. */
const char *key_add_chosen(struct planner *p, const char *key, const char *value, const char *type);
/* Adds the Kafka key for the only column by which rows are grouped. */
const char *key_add_grouped(struct planner *p, const char *key, const char *value,
                            const char *type);

#endif
