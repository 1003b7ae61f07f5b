/* sign_in_limit.c: see sign_in_limit.h. */
#include "server/console/sign_in_limit.h"

#include <arpa/inet.h>
#include <openssl/crypto.h>
#include <stdio.h>
#include <string.h>

#include "proto/base.h"
#include "proto/error.h"
#include "server/access/administrator.h"

/* One party usually has a whole /64 of IPv6 addresses. IPv4-mapped addresses stay distinct. */
static void pair_set_network(struct sign_in_pair *pair, const char *source)
{
    struct in6_addr address;
    if (inet_pton(AF_INET6, source, &address) == 1 && !IN6_IS_ADDR_V4MAPPED(&address)) {
        *hex_write(pair->network, address.s6_addr, 8) = '\0';
    } else {
        snprintf(pair->network, sizeof pair->network, "%s", source);
    }
}

/* Returns the pair's slot, a free slot that now belongs to it, or the overflow slot. */
static struct sign_in_pair *pair_find(struct sign_in_limit *limit, const char *access_key,
                                      const char *source, uint64_t now_ms)
{
    struct sign_in_pair wanted = {0}, *unused = NULL;
    snprintf(wanted.access_key, sizeof wanted.access_key, "%s", access_key);
    pair_set_network(&wanted, source);
    for (size_t i = 0; i < SIGN_IN_PAIRS_MAX; i++) {
        struct sign_in_pair *pair = &limit->pairs[i];
        if (pair->expires_ms <= now_ms) {
            unused = pair;
        } else if (strcmp(pair->access_key, wanted.access_key) == 0 &&
                   strcmp(pair->network, wanted.network) == 0) {
            return pair;
        }
    }
    if (unused == NULL) {
        return &limit->overflow;
    }
    *unused = wanted;
    return unused;
}

int sign_in_limit_verify(struct sign_in_limit *limit, const struct sign_in_attempt *attempt,
                         uint64_t now_ms)
{
    size_t n = attempt->expected != NULL ? strlen(attempt->expected) : 0;
    bool correct = n > 0 && n == attempt->secret_n &&
                   CRYPTO_memcmp(attempt->expected, attempt->secret, n) == 0;
    bool guessable = n > 0 && n < SECRET_MADE;
    if (correct && !guessable) {
        return 0;
    }
    /* Keys with nothing to guess share one slot per address: invented ids cannot fill the table. */
    struct sign_in_pair *pair =
        pair_find(limit, guessable ? attempt->access_key : "", attempt->source, now_ms);
    if (pair->expires_ms > now_ms + (uint64_t)(SIGN_IN_BURST - 1) * SIGN_IN_INTERVAL_MS) {
        return SLUICE_E_THROTTLED;
    }
    if (correct) {
        return 0; /* the count stays, or a user's successes would grant a neighbor more guesses */
    }
    pair->expires_ms = max_u64(pair->expires_ms, now_ms) + SIGN_IN_INTERVAL_MS;
    return SLUICE_E_UNAUTHENTICATED;
}
