/* web_identity.h: OpenID Connect providers, and the roles that trust their tokens. Pure. */
#ifndef SLUICE_ACCESS_WEB_IDENTITY_H
#define SLUICE_ACCESS_WEB_IDENTITY_H

#include "proto/crypt.h"
#include "server/access/role.h"
#include "server/access/web_token.h"

enum { PROVIDER_SECRET_MAX = 1024 };

/* Returns the state that `a` was made from, or NULL. `a` may be NULL. */
const struct access_state *access_get_state(const struct access *a);
/* Returns the encryption context of a provider's client secret, which points into `storage`. */
struct crypt_bytes provider_get_context(const char *account, const char *name,
                                        char storage[IAM_ARN_SIZE]);

/* A token that a provider's key has signed. */
struct web_identity {
    const struct web_token *token;
    const char *account, *provider; /* provider: its name */
    const char *session;
    const struct caller *from;
    uint64_t now_ms;
};

/* Calls `visit` for the roles of the provider's account that trust the identity, in the order of
 * their names. Unless `only` is empty, only that role is considered. Returns false if the claims
 * and the trust policies are too large to evaluate. */
bool web_identity_visit_roles(const struct access *a, const struct web_identity *identity,
                              const char *only,
                              void (*visit)(void *arg, const Sluice__RoleInfo *role), void *arg);

#endif
