/* vault_local.c: the providers that need nobody outside the process: the file's permissions, and a passphrase. */
#include <openssl/evp.h>
#include <stdio.h>
#include <string.h>

#include "proto/base.h"
#include "proto/error.h"
#include "server/keys/secret.h"
#include "server/keys/vault_impl.h"

/* ---- file ---- */

static int file_lock(struct vault_provider *p, const uint8_t secret[CRYPT_KEY], const uint8_t random[32], uint8_t *out, size_t *n, char err[VAULT_TEXT])
{
    (void)p, (void)random, (void)err;
    memcpy(out, secret, CRYPT_KEY);
    *n = CRYPT_KEY;
    return 0;
}

static int file_unlock(struct vault_provider *p, const uint8_t *locked, size_t n, uint8_t secret[CRYPT_KEY], char err[VAULT_TEXT])
{
    (void)p;
    if (n != CRYPT_KEY) {
        snprintf(err, VAULT_TEXT, "the vault file contains no key");
        return SLUICE_E_INVALID;
    }
    memcpy(secret, locked, CRYPT_KEY);
    return 0;
}

static void file_close(struct vault_provider *p) { secret_free(p); }

struct vault_provider *vault_make_file(void)
{
    struct vault_provider *p = secret_alloc(sizeof *p);
    *p = (struct vault_provider){.name = "file", .kind = VAULT_BY_FILE, .local = true, .lock = file_lock, .unlock = file_unlock, .close = file_close};
    return p;
}

/* ---- passphrase ----
 *
 *   locked = u8 log2 of N | u8 r | u8 p | 16 B salt | 12 B nonce | AES-256-GCM of the secret, under scrypt(passphrase, salt, N, r, p) */

enum { COST_LOG2_N = 16, COST_R = 8, COST_P = 2, COST_LOG2_N_MAX = 20, COST_P_MAX = 16, SALT = 16, AT_SALT = 3, AT_NONCE = AT_SALT + SALT, AT_SEALED = AT_NONCE + CRYPT_NONCE,
       LOCKED = AT_SEALED + CRYPT_KEY + CRYPT_TAG };

struct passphrase {
    struct vault_provider provider;
    struct vault_secret *secret;
    bool known;
    uint8_t cost[AT_NONCE]; /* what the key below was made with */
    uint8_t key[CRYPT_KEY]; /* kept, since making it takes a third of a second and 64 MiB: that is its worth */
};

static int passphrase_key(struct passphrase *p, const uint8_t cost[AT_NONCE], char err[VAULT_TEXT])
{
    if (p->known && memcmp(p->cost, cost, AT_NONCE) == 0) {
        return 0;
    }
    p->known = false;
    if (cost[0] == 0 || cost[0] > COST_LOG2_N_MAX || cost[1] != COST_R || cost[2] == 0 || cost[2] > COST_P_MAX) {
        snprintf(err, VAULT_TEXT, "the scrypt cost in the vault file is out of range");
        return SLUICE_E_INVALID;
    }
    uint64_t blocks = 1ull << cost[0];
    if (EVP_PBE_scrypt(p->secret->text, p->secret->n, cost + AT_SALT, SALT, blocks, cost[1], cost[2], 256 * blocks * cost[1], p->key, CRYPT_KEY) != 1) {
        snprintf(err, VAULT_TEXT, "not enough memory for scrypt");
        return SLUICE_E_INVALID;
    }
    memcpy(p->cost, cost, AT_NONCE);
    p->known = true;
    return 0;
}

static int passphrase_lock(struct vault_provider *provider, const uint8_t secret[CRYPT_KEY], const uint8_t random[32], uint8_t *out, size_t *n, char err[VAULT_TEXT])
{
    struct passphrase *p = container_of(provider, struct passphrase, provider);
    _Static_assert(SALT + CRYPT_NONCE <= 32, "what is random here");
    if (p->known) {
        memcpy(out, p->cost, AT_NONCE);
    } else {
        out[0] = COST_LOG2_N;
        out[1] = COST_R;
        out[2] = COST_P;
        memcpy(out + AT_SALT, random, SALT);
    }
    memcpy(out + AT_NONCE, random + SALT, CRYPT_NONCE);
    int rc = passphrase_key(p, out, err);
    if (rc == 0) {
        crypt_seal(p->key, out + AT_NONCE, (struct crypt_bytes){out, AT_NONCE}, (struct crypt_bytes){secret, CRYPT_KEY}, out + AT_SEALED);
        *n = LOCKED;
    }
    return rc;
}

static int passphrase_unlock(struct vault_provider *provider, const uint8_t *locked, size_t n, uint8_t secret[CRYPT_KEY], char err[VAULT_TEXT])
{
    struct passphrase *p = container_of(provider, struct passphrase, provider);
    int rc = n == LOCKED ? passphrase_key(p, locked, err) : SLUICE_E_INVALID;
    if (n != LOCKED || (rc == 0 && !crypt_open(p->key, locked + AT_NONCE, (struct crypt_bytes){locked, AT_NONCE}, (struct crypt_bytes){locked + AT_SEALED, n - AT_SEALED}, secret))) {
        snprintf(err, VAULT_TEXT,
                 "the vault file was locked with another passphrase: restore the original one to "
                 "the file that the setting vault-secret names");
        rc = SLUICE_E_INVALID;
    }
    return rc;
}

static void passphrase_close(struct vault_provider *provider)
{
    struct passphrase *p = container_of(provider, struct passphrase, provider);
    secret_free(p->secret);
    secret_free(p);
}

int vault_make_passphrase(struct vault_secret *secret, struct vault_provider **out, char err[VAULT_TEXT])
{
    if (secret->n < 8) {
        snprintf(err, VAULT_TEXT,
                 "setting vault-secret: the passphrase must have at least 8 characters");
        secret_free(secret);
        return SLUICE_E_INVALID;
    }
    struct passphrase *p = secret_alloc(sizeof *p);
    p->secret = secret;
    p->provider = (struct vault_provider){.name = "passphrase", .kind = VAULT_BY_PASSPHRASE, .local = true, .lock = passphrase_lock, .unlock = passphrase_unlock, .close = passphrase_close};
    *out = &p->provider;
    return 0;
}
