/* login_impl.h: private declarations of the login.
 *
 *   login.c     the commands, and the choice of provider and role
 *   browser.c   the authorization code flow, with a listener on loopback
 *   cache.c     the file that holds a login
 *   session.c   requests to the cluster; starting and renewing a session */
#ifndef SLUICE_CLI_LOGIN_IMPL_H
#define SLUICE_CLI_LOGIN_IMPL_H

#include <limits.h>

#include "client/cli/login/login.h"
#include "client/common/clock.h"
#include "proto/util/err.h"

/* The strings of `fields` are endpoints, ca, provider, role, refresh_token, token_file, access_key,
 * secret, token and arn. Its numbers are version, expires_ms and renew_ms. */
struct login {
    char path[PATH_MAX];
    json_t *fields;
};

static inline uint64_t login_now_ms(void)
{
    return clock_read_ms(CLOCK_REALTIME);
}

/* ---- cache.c ---- */
/* Returns "" if the field is absent. */
char *login_get(const struct login *l, const char *name);
void login_set(struct login *l, const char *name, const char *value);
uint64_t login_get_time(const struct login *l, const char *name);
void login_set_time(struct login *l, const char *name, uint64_t ms);
const char *login_get_endpoints(const struct cli *c);
/* Loads the login that shares an endpoint with the command. Returns false if there is none; `path`
 * is then that of a new one, or empty without a home directory. */
bool login_find(const struct cli *c, struct login *l);
/* Reads the file again. Returns false and keeps the fields if it is missing or invalid. */
bool login_load(struct login *l);
/* Creates the directory, and waits for the lock that every change needs. Returns a descriptor to
 * close, or -1. */
int login_lock(const struct login *l, char err[ERR_MAX]);
bool login_store(const struct login *l, char err[ERR_MAX]);

/* ---- session.c ---- */
/* Sends a request without credentials. Returns 0 and *reply (cli_free), or an error code. */
int login_request(const struct login *l, const Sluice__SignOn *m, Sluice__SignOnReply **reply,
                  char err[ERR_MAX]);
/* Exchanges the token for a session of the login's role, and sets the session's fields. */
bool login_assume(struct login *l, char *token, char err[ERR_MAX]);
char *login_read_token_file(const struct login *l, char err[ERR_MAX]);
bool login_is_renewable(const struct login *l);
/* Renews the session if that is due, and prints any failure. Returns false if it has expired. */
bool login_renew(struct login *l);
/* Returns the name of a variable whose credentials take precedence over a login, or NULL. */
const char *login_find_override(void);

/* ---- browser.c ---- */
/* Returns the reply to REDEEM (cli_free), or NULL. */
Sluice__SignOnReply *login_with_browser(const struct login *l, const Sluice__SignOnProvider *p,
                                        uint16_t port, char err[ERR_MAX]);
/* Replaces what a terminal could interpret in a provider's text. Returns `text`. */
char *login_make_printable(char *text);

#endif
