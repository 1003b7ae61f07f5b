/* database.h: a pool of connections to PostgreSQL or Redshift, through libpq. Thread-safe; each
 * session has its own connection. */
#ifndef SLUICE_DELIVERY_DATABASE_H
#define SLUICE_DELIVERY_DATABASE_H

#include <libpq-fe.h>
#include <stdbool.h>

#include "client/worker/delivery/sink.h"
#include "proto/util/err.h"

struct database;

/* Creates a pool, without any I/O. The connection's address is host:port/database, optionally
 * followed by ?sslmode=MODE. proto/connection.h decides how the server is verified. Returns NULL
 * and fills `err` if the connection is invalid. */
struct database *database_open(const Sluice__Connection *c, char err[ERR_MAX]);
/* Closes all connections and frees the pool. No session may be active. */
void database_close(struct database *d);

struct database_session {
    struct database *database;
    PGconn *c;
    const atomic_bool *cancel;
    /* After a failure: the message and the server's SQLSTATE. An empty SQLSTATE means that the
     * server did not respond, so the statement's outcome is unknown. */
    char error[256], state[6];
    bool lost;
};

/* Begins a session on an idle or new connection. Returns false, with the error message in `u` and
 * no session to end, if it cannot connect. */
bool database_begin(struct database *d, const atomic_bool *cancel, struct database_session *u);
/* Ends a session. Its connection returns to the pool, unless it was lost or has an open
 * transaction. */
void database_end(struct database_session *u);

/* Runs one statement, in which $1, $2 and so on refer to `parameters`. Returns the result, or NULL
 * on failure. */
PGresult *database_query(struct database_session *u, const char *sql, int n,
                         const char *const *parameters);
/* Runs one statement without parameters and discards its result. Returns false on failure. */
bool database_execute(struct database_session *u, const char *sql);
/* Runs a COPY ... FROM STDIN statement with `data` as its input. Returns false on failure. */
bool database_copy(struct database_session *u, const char *sql, const char *data, size_t len);

#endif
