/* registration.h: adds functions and casts to a database that is in use.
 *
 * Each call has a connection of its own. The main one may still be in the transaction of a result
 * that was not read to its end, and would roll the addition back with it. */
#ifndef SLUICE_QUERY_REGISTRATION_H
#define SLUICE_QUERY_REGISTRATION_H

#include "client/query/db/duckdb_api.h"

/* `add` is d->register_scalar_function or the like. Returns false on failure. */
static inline bool duckdb_register(struct duckdb *d, int (*add)(void *, void *), void *function)
{
    void *connection;
    if (d->connect(d->database, &connection) != 0) {
        return false;
    }
    bool ok = add(connection, function) == 0;
    d->disconnect(&connection);
    return ok;
}

#endif
