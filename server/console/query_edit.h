/* Describes a query's update for the check of losses.c. Only a planner knows what it rebuilds. */
#ifndef SLUICE_CONSOLE_QUERY_EDIT_H
#define SLUICE_CONSOLE_QUERY_EDIT_H

#include <jansson.h>

#include "server/state/cluster_map.h"
#include "sluice.pb-c.h"

/* Returns the query as the controller will store it, which the caller frees. Returns NULL if the
 * update cannot affect any state, or the controller will refuse it. */
Sluice__Query *query_edit_complete(const struct cluster_map *map, const Sluice__JobChange *m);

/* Returns true if the member `edit` of a plan describes `q` itself. To keep more state, the planner
 * may choose other columns or rules, which this API does not store. */
bool query_edit_matches_plan(const Sluice__Query *q, const json_t *edit);

#endif
