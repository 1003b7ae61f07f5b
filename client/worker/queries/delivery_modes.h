/* delivery_modes.h: stops a query that writes an updating result to a delivery which only appends,
 * although its owner has not chosen that. Planning refuses such a query, but it may be from an
 * earlier release, the delivery may have changed since, or the query's owner may lack the
 * permission to describe it. This check therefore uses the worker's own list of jobs. */
#ifndef SLUICE_QUERIES_DELIVERY_MODES_H
#define SLUICE_QUERIES_DELIVERY_MODES_H

#include "client/worker/queries/query.h"

/* Returns false, and fills `err` with the advice, if the query's records must wait. Thread-safe. */
bool query_check_delivery_modes(const struct query_run *q, char err[ERR_MAX]);

#endif
