/* connection.c: see connection.h. */
#include "proto/connection.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "proto/base.h"
#include "proto/job_check.h"
#include "proto/jobs/destination.h"
#include "proto/util/array.h"
#include "proto/util/err.h"
#include "proto/util/str.h"

#define TLS(name) SLUICE__CONNECTION__TLS__##name

static const char sslmode_option[] = "?sslmode=";

static const struct sslmode {
    const char *name;
    enum connection_security security; /* the protection that libpq defines for this mode */
} sslmodes[] = {
    {"disable", CONNECTION_PLAIN},        {"allow", CONNECTION_OPTIONAL},
    {"prefer", CONNECTION_OPTIONAL},      {"require", CONNECTION_UNVERIFIED},
    {"verify-ca", CONNECTION_CHAIN_ONLY}, {"verify-full", CONNECTION_VERIFIED},
};

/* ---- addresses ---- */

/* Returns true for the kinds of connection whose address is host:port/database rather than a
 * URL. */
static bool is_database(const Sluice__Connection *c)
{
    const struct job_destination *d = connection_kind_find(c->kind);
    return d == NULL || d->address == DESTINATION_DATABASE;
}

/* Returns the options of host:port/database?options with their '?', or "" if there are none. */
static const char *find_options(const char *address)
{
    const char *path = address + strcspn(address, "/");
    return path + strcspn(path, "?");
}

/* Returns the mode that a database address names, or NULL if its options are anything else. */
static const struct sslmode *find_sslmode(const char *address)
{
    const char *options = find_options(address);
    options = options[0] != '\0' ? options : "?sslmode=prefer";
    if (strncmp(options, sslmode_option, strlen(sslmode_option)) != 0) {
        return NULL;
    }
    size_t i =
        ARRAY_INDEX_OF(sslmodes, ARRAY_LEN(sslmodes), .name, options + strlen(sslmode_option));
    return i < ARRAY_LEN(sslmodes) ? &sslmodes[i] : NULL;
}

/* Returns the last '@' before the database name, or NULL if there is none. */
static const char *find_user_end(const char *address)
{
    return memrchr(address, '@', strcspn(address, "/"));
}

static bool is_loopback(const char *address)
{
    size_t n = address[0] == '[' ? strcspn(address, "]") + 1 : strcspn(address, ":/");
    return (str_has_prefix(address, "127.") && strspn(address, "0123456789.") == n) ||
           (n == strlen("localhost") && str_has_prefix(address, "localhost")) ||
           str_has_prefix(address, "[::1]");
}

/* ---- TLS ---- */

bool connection_follows_tls_default(const Sluice__Connection *c)
{
    return is_database(c) && c->ca[0] == '\0' && find_options(c->address)[0] == '\0' &&
           !is_loopback(c->address);
}

/* Returns the protection that the address and `ca` request, ignoring the field `tls`. */
static enum connection_security get_requested_security(const Sluice__Connection *c)
{
    if (!is_database(c)) {
        return strncmp(c->address, "https://", 8) == 0 ? CONNECTION_VERIFIED : CONNECTION_PLAIN;
    }
    const struct sslmode *mode = find_sslmode(c->address);
    bool by_default = c->tls_by_default && connection_follows_tls_default(c);
    return c->ca[0] != '\0' || mode == NULL || by_default ? CONNECTION_VERIFIED : mode->security;
}

enum connection_security connection_get_security(const Sluice__Connection *c)
{
    enum connection_security requested = get_requested_security(c);
    if (requested < CONNECTION_UNVERIFIED || c->tls == TLS(UNSET)) {
        return requested;
    }
    return c->tls == TLS(NO_VERIFY) ? CONNECTION_UNVERIFIED : CONNECTION_VERIFIED;
}

const char *connection_get_sslmode(const Sluice__Connection *c)
{
    const struct sslmode *mode = find_sslmode(c->address);
    switch (connection_get_security(c)) {
    case CONNECTION_PLAIN:
    case CONNECTION_OPTIONAL:
        sluice_assert(mode != NULL); /* an address without a valid mode counts as verified */
        return mode->name;
    case CONNECTION_UNVERIFIED:
        return "require";
    case CONNECTION_CHAIN_ONLY:
        return "verify-ca";
    default:
        return "verify-full";
    }
}

/* ---- changes ---- */

Sluice__Connection__Tls connection_choose_tls(const Sluice__Connection *stored,
                                              const Sluice__Connection *request)
{
    if (request->tls != TLS(UNSET)) {
        return request->tls;
    }
    bool same_server = stored != NULL && strcmp(stored->address, request->address) == 0 &&
                       strcmp(stored->ca, request->ca) == 0;
    return same_server ? stored->tls : TLS(VERIFY);
}

const char *connection_needs_secret(const Sluice__Connection *stored,
                                    const Sluice__Connection *next)
{
    if (strcmp(stored->address, next->address) != 0) {
        return "changing the address requires the secret again";
    }
    if (strcmp(stored->oauth_url, next->oauth_url) != 0) {
        return "changing --oauth-url requires the secret again";
    }
    if (stored->kind != next->kind) { /* S3 only signs with the secret; the other kinds send it */
        return "changing the kind requires the secret again";
    }
    if (strcmp(stored->auth, next->auth) != 0) { /* a signature does not reveal the secret */
        return "changing --auth requires the secret again";
    }
    enum connection_security before = connection_get_security(stored);
    if (before < CONNECTION_CHAIN_ONLY) {
        return NULL; /* any server at that address could already receive the secret */
    }
    if (connection_get_security(next) < before) {
        return "turning verification off requires the secret again";
    }
    return strcmp(stored->ca, next->ca) != 0
               ? "changing the CA certificates requires the secret again"
               : NULL;
}

bool connection_check_security(const Sluice__Connection *c, char err[ERR_MAX])
{
    if (c->tls == TLS(UNSET)) {
        return true;
    }
    if (c->tls != TLS(VERIFY) && c->tls != TLS(NO_VERIFY)) {
        return err_fail(err, "tls must be VERIFY or NO_VERIFY");
    }
    if (c->tls == TLS(NO_VERIFY) && c->ca[0] != '\0') {
        return err_fail(err,
                        "a connection that does not verify its server cannot have CA certificates");
    }
    if (is_database(c) && find_user_end(c->address) != NULL) {
        /* libpq takes @name for a Unix socket */
        return err_fail(err,
                        "the address must be host:port/database, without '@': user and password "
                        "have their own settings, and Unix sockets are not supported");
    }
    if (is_database(c) && find_sslmode(c->address) == NULL) {
        return err_fail(err, "a database address supports only the option ?sslmode= with disable, "
                             "allow, prefer, require, verify-ca or verify-full");
    }
    return true;
}

/* ---- replies ---- */

bool connection_format_warning(const Sluice__Connection *c, bool has_secret,
                               char out[CONNECTION_WARNING_MAX])
{
    out[0] = '\0';
    if (c->tls != TLS(UNSET) || !is_database(c)) {
        return false;
    }
    enum connection_security security = connection_get_security(c);
    if (security == CONNECTION_UNVERIFIED || security == CONNECTION_CHAIN_ONLY) {
        snprintf(out, CONNECTION_WARNING_MAX,
                 "connection '%.64s' does not verify its server's %s, so an impostor could receive "
                 "the password. Run 'sluice connection update %.64s' with --verify (and --ca FILE "
                 "for a private CA), or with --no-verify to accept that",
                 c->name, security == CONNECTION_UNVERIFIED ? "certificate" : "host name", c->name);
    } else if (!has_secret) {
        snprintf(out, CONNECTION_WARNING_MAX,
                 "connection '%.64s' has no secret, so it may log in with the worker's own "
                 "credentials. Run 'sluice connection update %.64s --verify' to prevent that, with "
                 "--secret-file FILE if the server needs a password",
                 c->name, c->name);
    }
    return out[0] != '\0';
}

/* Replaces a string field of an unpacked message. */
static void replace_string(char **field, const char *value)
{
    char *copy = xstrdup(value);
    if (*field != protobuf_c_empty_string) {
        free(*field);
    }
    *field = copy;
}

/* Masks a password in a database address and, for a worker, adds the effective sslmode. Versions
 * without the field `tls` stored addresses with a password, although no worker could connect to
 * them. The masked address is just as unusable. */
static void rewrite_database_address(Sluice__Connection *c, bool for_worker)
{
    const char *user_end = find_user_end(c->address), *options = find_options(c->address);
    bool has_user = user_end != NULL && user_end > c->address && user_end[-1] != '[';
    const char *host = has_user ? user_end : c->address, *mode = "";
    int len = (int)(options - host);
    if (find_sslmode(c->address) == NULL) {
        options = strcasestr(options, "password") != NULL ? "?***" : options;
    } else if (for_worker && (c->tls != TLS(UNSET) || connection_follows_tls_default(c)) &&
               connection_get_security(c) >= CONNECTION_UNVERIFIED) {
        options = sslmode_option;
        mode = connection_get_sslmode(c);
    }
    size_t size = strlen(c->address) + sizeof "***?sslmode=verify-full";
    char *address = xmalloc(size);
    snprintf(address, size, "%s%.*s%s%s", has_user ? "***" : "", len, host, options, mode);
    replace_string(&c->address, address);
    free(address);
}

void connection_prepare_reply(Sluice__Connection *c, bool for_worker)
{
    char warning[CONNECTION_WARNING_MAX];
    connection_format_warning(c, c->sealed.len > 0, warning);
    replace_string(&c->warning, warning);
    if (is_database(c)) {
        rewrite_database_address(c, for_worker);
    }
}

const Sluice__Connection *connection_of_task(const Sluice__JobTaskReply *task, const char *name)
{
    size_t i = ARRAY_INDEX_OF(task->connections, task->n_connections, ->name, name);
    return i < task->n_connections ? task->connections[i] : NULL;
}
