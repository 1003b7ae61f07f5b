/* database.c: see database.h. libpq's calls that do not block, with waiting of our own, so that a use can be
 * ended at any time. */
#include "client/worker/delivery/database.h"

#include <limits.h>
#include <poll.h>
#include <pthread.h>
#include <pwd.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "client/remote/http.h"
#include "proto/base.h"
#include "proto/connection.h"
#include "proto/util/err.h"

enum {
    CONNECT_MS = 10000,
    STATEMENT_MS = 300000,
    LOOK_MS = 100, /* between looks at `cancel` */
    IDLE_MAX = 16,
    COPY_PIECE = 1 << 20
};

/* A path that cannot exist. libpq replaces an empty path with its default. */
#define NO_FILE "/dev/null/none"

/* Keeps libpq from logging in as the worker: with PGPASSWORD, ~/.pgpass, a client certificate or a
 * Kerberos ticket (libpq 15 cannot refuse GSSAPI, but no realm has this service). PGHOSTADDR would
 * send the password to another host. Empty values count only in a connection string. */
static const char no_worker_identity[] =
    "password='' hostaddr='' passfile=" NO_FILE " sslcert=" NO_FILE " sslkey=" NO_FILE
    " gssencmode=disable krbsrvname=sluice-no-kerberos";

struct database {
    char *host, *port, *name, *user, *password;
    const char *mode; /* libpq's sslmode */
    enum connection_security security;
    bool legacy; /* see proto/connection.h */
    int ca;      /* a file in memory with the authorities, as libpq wants a file; -1: none */
    pthread_mutex_t lock;
    PGconn *idle[IDLE_MAX];
    unsigned n_idle;
};

/* ---- opening ------------------------------------------------------------------------------------ */

void database_close(struct database *d)
{
    for (unsigned i = 0; i < d->n_idle; i++) {
        PQfinish(d->idle[i]);
    }
    if (d->ca >= 0) {
        close(d->ca);
    }
    if (d->password != NULL) {
        explicit_bzero(d->password, strlen(d->password));
    }
    char *const texts[] = {d->host, d->port, d->name, d->user, d->password};
    for (size_t i = 0; i < ARRAY_LEN(texts); i++) {
        free(texts[i]);
    }
    pthread_mutex_destroy(&d->lock);
    free(d);
}

static char *cut(const char *from, const char *to)
{
    return strndup(from, (size_t)(to - from));
}

/* "host:port/database?sslmode=MODE", the host perhaps in brackets. False: something else. */
static bool take_address(struct database *d, const char *address)
{
    static const char option[] = "?sslmode=";
    const char *slash = strchr(address, '/');
    if (slash == NULL || slash == address) {
        return false;
    }
    const char *colon = memrchr(address, ':', (size_t)(slash - address));
    const char *bracket = memchr(address, ']', (size_t)(slash - address));
    if (colon != NULL && bracket != NULL && colon < bracket) {
        colon = NULL;
    }
    const char *host_end = colon != NULL ? colon : slash, *end = address + strlen(address);
    const char *question = strchr(slash, '?');
    d->port = colon != NULL ? cut(colon + 1, slash) : xstrdup("5432");
    d->host =
        address[0] == '[' && bracket != NULL ? cut(address + 1, bracket) : cut(address, host_end);
    d->name = cut(slash + 1, question != NULL ? question : end);
    return d->host[0] != '\0' && d->name[0] != '\0' && d->port[0] != '\0' &&
           strspn(d->port, "0123456789") == strlen(d->port) && strchr(d->host, ',') == NULL &&
           (question == NULL || strncmp(question, option, strlen(option)) == 0);
}

struct database *database_open(const Sluice__Connection *c, char why[ERR_MAX])
{
    struct database *d = xcalloc(1, sizeof *d);
    pthread_mutex_init(&d->lock, NULL);
    d->ca = -1;
    d->user = xstrdup(c->user);
    d->password = xstrdup(c->secret);
    d->mode = connection_get_sslmode(c);
    d->security = connection_get_security(c);
    d->legacy = c->tls == SLUICE__CONNECTION__TLS__UNSET;
    char err[ERR_MAX] = "the address must be host:port/database";
    if (!connection_check_security(c, err) || !take_address(d, c->address)) {
        err_set(why, "connection '%.60s': %.180s", c->name, err);
        database_close(d);
        return NULL;
    }
    size_t len = strlen(c->ca);
    if (len > 0) {
        d->ca = memfd_create("authorities", MFD_CLOEXEC);
        if (d->ca < 0 || write(d->ca, c->ca, len) != (ssize_t)len) {
            err_set(why, "connection '%.60s': no memory for its authorities", c->name);
            database_close(d);
            return NULL;
        }
    }
    return d;
}

/* ---- waiting ------------------------------------------------------------------------------------ */

static void trouble(struct database_use *u, const char *what)
{
    size_t n = strcspn(what, "\n"); /* libpq adds hints on further lines */
    snprintf(u->trouble, sizeof u->trouble, "%s:%s/%s: %.*s", u->database->host, u->database->port,
             u->database->name, (int)min_u64(n, 200), what);
}

static void lose(struct database_use *u, const char *what)
{
    trouble(u, what);
    u->state[0] = '\0';
    u->lost = true;
}

/* Until the connection can be read or written, as `events` say. False: lost. */
static bool wait_for(struct database_use *u, short events, unsigned *left_ms)
{
    for (;;) {
        struct pollfd p = {.fd = PQsocket(u->c), .events = events};
        if (u->cancel != NULL && atomic_load(u->cancel)) {
            lose(u, "the request was ended");
            return false;
        }
        int n = poll(&p, 1, LOOK_MS);
        if (n != 0) {
            return true; /* errors show at the next call of libpq */
        }
        if (*left_ms <= LOOK_MS) {
            lose(u, "no answer in time");
            return false;
        }
        *left_ms -= LOOK_MS;
    }
}

static void be_quiet(void *arg, const char *message)
{
    (void)arg, (void)message;
}

/* Returns true if the worker's operator has given libpq CA certificates of its own. */
static bool libpq_has_ca_file(void)
{
    const char *file = getenv("PGSSLROOTCERT"), *home = getenv("HOME");
    if (file != NULL && file[0] != '\0') {
        return true;
    }
    struct passwd user, *found = NULL;
    char strings[1024], path[PATH_MAX];
    if (home == NULL || home[0] == '\0') {
        getpwuid_r(geteuid(), &user, strings, sizeof strings, &found);
        home = found != NULL ? found->pw_dir : NO_FILE;
    }
    snprintf(path, sizeof path, "%s/.postgresql/root.crt", home);
    return access(path, F_OK) == 0;
}

/* Returns libpq's sslrootcert, which may be in `buffer`; "" selects libpq's default. In every mode
 * libpq verifies the chain if that file exists. */
static const char *choose_ca_file(const struct database *d, char buffer[64])
{
    if (d->ca >= 0) {
        snprintf(buffer, 64, "/proc/self/fd/%d", d->ca);
        return buffer;
    }
    if (d->security == CONNECTION_VERIFIED) {
        return libpq_has_ca_file() ? "" : remote_get_system_ca_file();
    }
    return d->security == CONNECTION_UNVERIFIED && !d->legacy ? NO_FILE : "";
}

static bool connect_anew(struct database_use *u)
{
    struct database *d = u->database;
    char buffer[64];
    const char *ca = choose_ca_file(d, buffer);
    /* libpq expands only the first dbname as a connection string. Later values override it. */
    const char *defaults = d->legacy ? "application_name=sluice" : no_worker_identity;
    const char *const names[] = {"dbname",
                                 "host",
                                 "port",
                                 "dbname",
                                 "user",
                                 "password",
                                 "sslmode",
                                 "sslrootcert",
                                 "application_name",
                                 "client_encoding",
                                 "keepalives_idle",
                                 "tcp_user_timeout",
                                 NULL};
    const char *const values[] = {defaults,    d->host, d->port, d->name,  d->user,
                                  d->password, d->mode, ca,      "sluice", "UTF8",
                                  "30",        "60000", NULL};
    unsigned left_ms = CONNECT_MS;
    u->c = PQconnectStartParams(names, values, 1);
    PostgresPollingStatusType next = PGRES_POLLING_WRITING;
    while (u->c != NULL && PQstatus(u->c) != CONNECTION_BAD && next != PGRES_POLLING_OK &&
           next != PGRES_POLLING_FAILED) {
        if (!wait_for(u, next == PGRES_POLLING_READING ? POLLIN : POLLOUT, &left_ms)) {
            return false;
        }
        next = PQconnectPoll(u->c);
    }
    if (next != PGRES_POLLING_OK || PQsetnonblocking(u->c, 1) != 0) {
        lose(u, u->c != NULL ? PQerrorMessage(u->c) : "no memory");
        return false;
    }
    PQsetNoticeProcessor(u->c, be_quiet, NULL);
    return true;
}

bool database_begin(struct database *d, const atomic_bool *cancel, struct database_use *u)
{
    *u = (struct database_use){.database = d, .cancel = cancel};
    for (;;) {
        pthread_mutex_lock(&d->lock);
        u->c = d->n_idle > 0 ? d->idle[--d->n_idle] : NULL;
        pthread_mutex_unlock(&d->lock);
        if (u->c == NULL) {
            if (connect_anew(u)) {
                return true;
            }
            PQfinish(u->c);
            return false;
        }
        if (poll(&(struct pollfd){.fd = PQsocket(u->c), .events = POLLIN}, 1, 0) == 0) {
            return true;
        }
        PQfinish(u->c); /* the server said something while nobody asked: it ended it */
    }
}

void database_end(struct database_use *u)
{
    struct database *d = u->database;
    bool keep = !u->lost && PQtransactionStatus(u->c) == PQTRANS_IDLE;
    pthread_mutex_lock(&d->lock);
    if (keep && d->n_idle < IDLE_MAX) {
        d->idle[d->n_idle++] = u->c;
        u->c = NULL;
    }
    pthread_mutex_unlock(&d->lock);
    PQfinish(u->c);
}

/* ---- statements --------------------------------------------------------------------------------- */

static bool flush(struct database_use *u, unsigned *left_ms)
{
    int more;
    while ((more = PQflush(u->c)) == 1) {
        if (!wait_for(u, POLLIN | POLLOUT, left_ms)) {
            return false;
        }
        if (PQconsumeInput(u->c) == 0) {
            break;
        }
    }
    if (more != 0) {
        lose(u, PQerrorMessage(u->c));
    }
    return more == 0;
}

/* The next result; NULL: there is none, or the connection is lost. */
static PGresult *next_result(struct database_use *u, unsigned *left_ms)
{
    while (PQisBusy(u->c)) {
        if (!wait_for(u, POLLIN, left_ms)) {
            return NULL;
        }
        if (PQconsumeInput(u->c) == 0) {
            lose(u, PQerrorMessage(u->c));
            return NULL;
        }
    }
    return PQgetResult(u->c);
}

static void explain(struct database_use *u, const PGresult *r)
{
    const char *state = PQresultErrorField(r, PG_DIAG_SQLSTATE);
    const char *message = PQresultErrorField(r, PG_DIAG_MESSAGE_PRIMARY);
    const char *detail = PQresultErrorField(r, PG_DIAG_MESSAGE_DETAIL);
    snprintf(u->state, sizeof u->state, "%s", state != NULL ? state : "");
    snprintf(u->trouble, sizeof u->trouble, "%s%s%s",
             message != NULL ? message : PQresultErrorMessage(r), detail != NULL ? ": " : "",
             detail != NULL ? detail : "");
    u->lost = u->lost || state == NULL;
}

/* The result of a statement that was sent; what comes behind it is read as well. */
static PGresult *take_result(struct database_use *u, unsigned *left_ms)
{
    PGresult *r = next_result(u, left_ms), *rest;
    if (r == NULL) {
        if (!u->lost) {
            lose(u, PQerrorMessage(u->c));
        }
        return NULL;
    }
    ExecStatusType status = PQresultStatus(r);
    if (status == PGRES_COPY_IN) {
        return r;
    }
    while ((rest = next_result(u, left_ms)) != NULL) {
        PQclear(rest);
    }
    if (status != PGRES_COMMAND_OK && status != PGRES_TUPLES_OK && !u->lost) {
        explain(u, r);
    }
    if (u->lost || (status != PGRES_COMMAND_OK && status != PGRES_TUPLES_OK)) {
        PQclear(r);
        return NULL;
    }
    return r;
}

PGresult *database_do(struct database_use *u, const char *sql, int n, const char *const *parameters)
{
    unsigned left_ms = STATEMENT_MS;
    if (u->lost) {
        return NULL;
    }
    if (PQsendQueryParams(u->c, sql, n, NULL, parameters, NULL, NULL, 0) != 1) {
        lose(u, PQerrorMessage(u->c));
        return NULL;
    }
    return flush(u, &left_ms) ? take_result(u, &left_ms) : NULL;
}

bool database_run(struct database_use *u, const char *sql)
{
    PGresult *r = database_do(u, sql, 0, NULL);
    PQclear(r);
    return r != NULL;
}

bool database_copy(struct database_use *u, const char *sql, const char *data, size_t len)
{
    unsigned left_ms = STATEMENT_MS;
    PGresult *r = database_do(u, sql, 0, NULL);
    if (r == NULL || PQresultStatus(r) != PGRES_COPY_IN) {
        PQclear(r);
        return false;
    }
    PQclear(r);
    while (len > 0) {
        size_t n = min_u64(len, COPY_PIECE);
        int put = PQputCopyData(u->c, data, (int)n);
        if (put < 0) {
            break; /* the result says why */
        }
        data += put * n;
        len -= (size_t)put * n;
        if (!flush(u, &left_ms)) { /* else libpq's buffer would take it all */
            return false;
        }
    }
    int ended;
    while ((ended = PQputCopyEnd(u->c, NULL)) == 0) {
        if (!flush(u, &left_ms)) {
            return false;
        }
    }
    if (ended < 0) {
        lose(u, PQerrorMessage(u->c));
        return false;
    }
    r = flush(u, &left_ms) ? take_result(u, &left_ms) : NULL;
    PQclear(r);
    return r != NULL;
}
