/* sign_in_limit.h: limits how fast secrets can be guessed on the admin port, which receives them
 * in the clear: in the console's sign-in form, and in HTTP Basic for the API and for /metrics.
 *
 * Failures are counted for each pair of access key and source address (IPv6: its /64 network), so
 * that they block neither other keys nor other addresses. A pair may fail SIGN_IN_BURST times, and
 * then once per SIGN_IN_INTERVAL_MS.
 *
 * Users behind one proxy share an address, and the id of a key is no secret. A limit that refuses
 * the correct secret therefore still lets one of them lock out another. That price is paid only
 * where it buys something: for a short secret that a person chose. A secret as long as the
 * generated ones cannot be guessed at any rate, and is always accepted.
 *
 * Pure: the caller supplies the time. */
#ifndef SLUICE_CONSOLE_SIGN_IN_LIMIT_H
#define SLUICE_CONSOLE_SIGN_IN_LIMIT_H

#include <stddef.h>
#include <stdint.h>

#include "server/access/caller.h"

enum { SIGN_IN_BURST = 20, SIGN_IN_INTERVAL_MS = 10000, SIGN_IN_PAIRS_MAX = 256 };

struct sign_in_pair {
    char access_key[CALLER_KEY_MAX + 1];
    char network[48];
    uint64_t expires_ms; /* each failure adds an interval; the slot is free from this time on */
};

/* The failure counts; initialize with zeros. While all slots are in use, further pairs share the
 * allowance of `overflow`. */
struct sign_in_limit {
    struct sign_in_pair pairs[SIGN_IN_PAIRS_MAX], overflow;
};

struct sign_in_attempt {
    const char *source;     /* the address, as in struct caller */
    const char *access_key; /* ignored if expected is NULL */
    const char *expected;   /* the key's secret; NULL if the key does not exist or is disabled */
    const char *secret;     /* the secret that the caller sent, of secret_n bytes */
    size_t secret_n;
};

/* Compares the secret and counts a failure. Returns 0, SLUICE_E_UNAUTHENTICATED, or
 * SLUICE_E_THROTTLED, which does not reveal whether a short secret was correct. */
int sign_in_limit_verify(struct sign_in_limit *limit, const struct sign_in_attempt *attempt,
                         uint64_t now_ms);

#endif
