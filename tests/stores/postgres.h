/* postgres.h: runs SQL in a test's PostgreSQL server (STORE_POSTGRES). */
#ifndef SLUICE_STORES_POSTGRES_H
#define SLUICE_STORES_POSTGRES_H

#include "batch.h"

#include <libpq-fe.h>

/* Runs a statement. Returns its first value, or "" if there is none; valid until the next call. */
static inline const char *run_sql(const char *sql)
{
    static PGconn *connection;
    static char value[4096];
    if (connection == NULL) {
        char settings[256];
        // NOLINTNEXTLINE(clang-analyzer-core.NonNullParamChecker): the script sets the variable
        const char *port = strchr(getenv("STORE_POSTGRES"), ':') + 1;
        snprintf(settings, sizeof settings,
                 "host=127.0.0.1 port=%.*s user=postgres dbname=postgres", (int)strcspn(port, "/"),
                 port);
        connection = PQconnectdb(settings); /* stays open until the program exits */
    }
    PGresult *r = PQexec(connection, sql);
    if (PQresultStatus(r) != PGRES_TUPLES_OK && PQresultStatus(r) != PGRES_COMMAND_OK) {
        fail_msg("%s: %s", sql, PQerrorMessage(connection));
    }
    snprintf(value, sizeof value, "%s", PQntuples(r) > 0 ? PQgetvalue(r, 0, 0) : "");
    PQclear(r);
    return value;
}

#endif
