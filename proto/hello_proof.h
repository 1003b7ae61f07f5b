/* hello_proof.h: how a client of the native protocol proves that it has the secret of an access key, within its Hello, which is answered at once: no further round trip.
 *
 *   proof = HMAC-SHA256(key, "sluice-hello-1\n" access key "\n" time_ms (decimal) "\n" binding (64 lower-case hexadecimal digits))
 *   key   = the signing key of AWS Signature version 4 (crypt_signing_key()) for the secret, the day of time_ms in UTC, the region "native" and the service "sluice"
 *
 * The binding is what the two ends of this very TLS connection know and nobody else (tls_conn_binding()), so a proof is of no use on another connection, nor to whoever relays it. Without TLS it is
 * zeros: whoever can read the connection can say the same Hello again while its time is good. The secret itself never travels.
 * Pure: the clock is the caller's. */
#ifndef SLUICE_HELLO_PROOF_H
#define SLUICE_HELLO_PROOF_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

enum { HELLO_PROOF = 32, HELLO_BINDING = 32, HELLO_SKEW_MS = 300000 /* that the two clocks may differ by, as AWS has it */ };

enum hello_verdict { HELLO_GOOD, HELLO_WRONG, HELLO_CLOCK /* made too long ago, or in the future */ };

void hello_proof(const char *access_key, const char *secret, uint64_t time_ms, const uint8_t binding[HELLO_BINDING], uint8_t out[HELLO_PROOF]);

struct hello_claim { const char *access_key; uint64_t time_ms; const void *proof; size_t n; };
/* now_ms: by the wall clock. Compares in a time that does not tell where they differ. */
enum hello_verdict hello_proof_check(const struct hello_claim *c, const char *secret, uint64_t now_ms, const uint8_t binding[HELLO_BINDING]);

/* Besides the ID of a user's key, Hello.access_key can be:
 *   a session token      the proof is made with the session's secret
 *   a role's ARN         Hello.web_token replaces the proof; HELLO_ANY_ROLE lets the node choose
 *   HELLO_SIGN_ON_KEY    the client has no credentials, and may only send SIGN_ON and PING */
#define HELLO_SESSION_PREFIX "Sluice1"
#define HELLO_ANY_ROLE "arn:"
#define HELLO_SIGN_ON_KEY "sign on"

static inline bool hello_names_role(const char *access_key)
{
    return strncmp(access_key, HELLO_ANY_ROLE, strlen(HELLO_ANY_ROLE)) == 0;
}

#endif
