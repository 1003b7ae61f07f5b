/* hello_proof.c: see hello_proof.h. */
#include "proto/hello_proof.h"

#include <openssl/crypto.h>
#include <stdio.h>

#include "proto/base.h"
#include "proto/crypt.h"
#include "proto/util/calendar.h"

void hello_proof(const char *access_key, const char *secret, uint64_t time_ms, const uint8_t binding[HELLO_BINDING], uint8_t out[HELLO_PROOF])
{
    char text[512], day[CALENDAR_BASIC_MAX];
    calendar_format_basic(day, (int64_t)(time_ms / 1000));
    day[8] = '\0';
    int n = snprintf(text, sizeof text - 2 * HELLO_BINDING, "sluice-hello-1\n%.256s\n%llu\n", access_key, (unsigned long long)time_ms);
    sluice_assert(n > 0 && (size_t)n < sizeof text - 2 * HELLO_BINDING);
    const char *end = hex_write(text + n, binding, HELLO_BINDING);
    uint8_t key[CRYPT_KEY];
    crypt_signing_key(crypt_text(secret), crypt_text(day), crypt_text("native"), crypt_text("sluice"), key);
    crypt_mac((struct crypt_bytes){key, sizeof key}, (struct crypt_bytes){text, (size_t)(end - text)}, out);
    OPENSSL_cleanse(key, sizeof key);
}

enum hello_verdict hello_proof_check(const struct hello_claim *c, const char *secret, uint64_t now_ms, const uint8_t binding[HELLO_BINDING])
{
    uint64_t apart = now_ms > c->time_ms ? now_ms - c->time_ms : c->time_ms - now_ms;
    if (apart > HELLO_SKEW_MS) {
        return HELLO_CLOCK;
    }
    uint8_t want[HELLO_PROOF];
    hello_proof(c->access_key, secret, c->time_ms, binding, want);
    return c->n == sizeof want && CRYPTO_memcmp(c->proof, want, sizeof want) == 0 ? HELLO_GOOD : HELLO_WRONG;
}
