/* database.h: connections to PostgreSQL and Redshift, through libpq. Any thread; each use has a connection. */
#ifndef SLUICE_DELIVERY_DATABASE_H
#define SLUICE_DELIVERY_DATABASE_H

#include <libpq-fe.h>
#include <stdbool.h>

#include "client/worker/delivery/sink.h"
#include "proto/util/err.h"

struct database;

/* No I/O. The connection's address is host:port/database, optionally followed by ?sslmode=MODE.
 * proto/connection.h decides how the server is verified. Returns NULL and fills `why` if the
 * connection is invalid. */
struct database *database_open(const Sluice__Connection *c, char why[ERR_MAX]);
/* No use may be under way. */
void database_close(struct database *d);

struct database_use {
    struct database *database;
    PGconn *c;
    const atomic_bool *cancel;
    /* After a failure: why, and the server's SQLSTATE; "": no answer, so nobody knows what it did. */
    char trouble[256], state[6];
    bool lost;
};

/* False: nothing was begun. */
bool database_begin(struct database *d, const atomic_bool *cancel, struct database_use *u);
/* Keeps the connection for the next use, unless it was lost or a transaction is open. */
void database_end(struct database_use *u);

/* One statement; $1 and so on stand for the parameters. NULL: it failed. */
PGresult *database_do(struct database_use *u, const char *sql, int n,
                      const char *const *parameters);
/* The same where nothing is to be read. */
bool database_run(struct database_use *u, const char *sql);
/* COPY ... FROM STDIN with these data. */
bool database_copy(struct database_use *u, const char *sql, const char *data, size_t len);

#endif
