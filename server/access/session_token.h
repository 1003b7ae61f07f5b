/* session_token.h: the temporary credentials of a role's session.
 *
 * The token is a sealed Ticket (ticket.h) with the session, its access key and its secret. Every
 * node can therefore verify credentials that no node stores. Pure; on any lane. */
#ifndef SLUICE_ACCESS_SESSION_TOKEN_H
#define SLUICE_ACCESS_SESSION_TOKEN_H

#include "server/access/administrator.h"
#include "server/access/role.h"
#include "server/access/session_policy.h"
#include "server/access/ticket.h"

/* The strings of `message` point into the struct. The holder wipes it after use. */
struct session_credentials {
    Sluice__SessionCredentials message;
    char access_key[ACCESS_KEY_MADE + 1], secret[SECRET_MADE + 1], token[TICKET_ID_MAX + 1];
    char arn[IAM_ARN_SIZE], user_id[ROLE_USER_ID_SIZE];
};

/* Issues credentials for `session`, which is a role with an expiry. `access_version` is that of a
 * state that has the role and any stored policy. `policy` is the policy that the token carries, or
 * NULL. Returns 0 or KEY_UNAVAILABLE. */
int session_token_issue(const struct keyring *k, struct env *env, const char *partition,
                        const struct caller *session, const Sluice__SessionPolicy *policy,
                        uint64_t access_version, struct session_credentials *out);

/* Returns true if a token has the form that session_token_issue() gives it. */
bool session_token_has_prefix(const char *token, size_t n);
/* Sets the identity of *caller, which keeps its source, and the secret. The caller of this function
 * checks the access key and the expiry. Returns 0; UNAUTHENTICATED if the token is invalid or its
 * role was deleted; KEY_UNAVAILABLE; NOT_READY if `a` is too old to have the session; or BUSY
 * (session_policy.h). The node keeps the session's policy until the session expires. */
int session_token_open(const struct keyring *k, const struct access *a, const char *token, size_t n,
                       struct caller *caller, char secret[SECRET_MADE + 1]);
/* Like session_token_open(), for a protocol in which every request has the token. The node may drop
 * the session's policy when it is idle. */
int session_token_open_once(const struct keyring *k, const struct access *a, const char *token,
                            size_t n, struct caller *caller, char secret[SECRET_MADE + 1]);

#endif
