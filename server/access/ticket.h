/* ticket.h: temporary credentials that let a worker read streams on a user's behalf while it runs
 * one statement (server/work).
 *
 * Like an access key, a ticket has an id and a secret that the holder proves (proto/hello_proof.h).
 * The id contains the caller, the expiry time and the secret, encrypted with the cluster's own key,
 * so any node can verify a ticket without storing it. The holder acts as the original caller and is
 * authorized by that caller's current policies, but may only read streams.
 *
 * The functions are pure and may be called on any lane. */
#ifndef SLUICE_ACCESS_TICKET_H
#define SLUICE_ACCESS_TICKET_H

#include "server/access/caller.h"
#include "sluice.pb-c.h"

struct access;
struct env;
struct keyring;

enum { TICKET_ID_MAX = 7168, TICKET_SECRET_MAX = 64 };
struct ticket {
    char id[TICKET_ID_MAX + 1], secret[TICKET_SECRET_MAX + 1];
};

/* Issues a ticket for `who` that expires at the wall-clock time `until_ms`. With authentication
 * off, id and secret are empty. Returns 0; REFUSED if `who` is a node, a job or itself a ticket
 * holder; or KEY_UNAVAILABLE if the node's vault is closed. On failure *err is a static string. */
int ticket_issue(const struct keyring *k, const struct access *a, struct env *env,
                 const struct caller *who, uint64_t until_ms, struct ticket *out, const char **err);
bool ticket_has_prefix(const char *access_key);
/* Decrypts a ticket id into *caller (including ticket_until_ms) and the secret that the holder must
 * prove. Returns 0, UNAUTHENTICATED if the ticket is invalid or expired, KEY_UNAVAILABLE, or a code
 * of session_policy_receive(). Use access_still() to check whether the user is still enabled. */
int ticket_open(const struct keyring *k, const struct access *a, const char *id, uint64_t now_ms,
                struct caller *caller, char secret[TICKET_SECRET_MAX + 1]);
/* Returns true if a ticket holder may send requests of this frame kind. */
bool ticket_allows(uint8_t kind);

/* ---- the sealed form, which session tokens share ---- */

struct ticket_format {
    const char *prefix;  /* at most 7 characters before the base64 */
    const char *context; /* of the encryption, so that one format never passes for another */
};
/* Encrypts a ticket with the cluster's own key. Returns 0 or KEY_UNAVAILABLE. */
int ticket_seal(const struct keyring *k, struct env *env, const struct ticket_format *format,
                const Sluice__Ticket *m, char out[TICKET_ID_MAX + 1]);
/* Decrypts a ticket and decodes its caller. Returns 0, UNAUTHENTICATED or KEY_UNAVAILABLE. */
int ticket_unseal(const struct keyring *k, const struct ticket_format *format, const char *id,
                  size_t length, Sluice__Ticket **out, struct caller *caller);
/* Wipes and frees a decrypted ticket, which may be NULL. */
void ticket_free(Sluice__Ticket *m);

#endif
