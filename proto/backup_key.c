/* backup_key.c: see backup_key.h. */
#include "proto/backup_key.h"

#include <openssl/evp.h>

enum { COST_LOG2_N = 16, COST_R = 8, COST_P = 2, COST_LOG2_N_MAX = 20, COST_P_MAX = 16 };

void backup_key_parameters(const uint8_t salt[BACKUP_KEY_SALT], uint8_t out[BACKUP_KEY_PARAMETERS])
{
    out[0] = COST_LOG2_N;
    out[1] = COST_R;
    out[2] = COST_P;
    memcpy(out + 3, salt, BACKUP_KEY_SALT);
}

const char *backup_key_derive(const uint8_t parameters[BACKUP_KEY_PARAMETERS],
                              const char *passphrase, uint8_t secret[CRYPT_KEY])
{
    unsigned log2_n = parameters[0], r = parameters[1], p = parameters[2];
    if (log2_n == 0 || log2_n > COST_LOG2_N_MAX || r != COST_R || p == 0 || p > COST_P_MAX) {
        return "the backup's scrypt cost parameter is out of range";
    }
    uint8_t key[CRYPT_KEY];
    uint64_t blocks = 1ull << log2_n;
    if (EVP_PBE_scrypt(passphrase, strlen(passphrase), parameters + 3, BACKUP_KEY_SALT, blocks, r,
                       p, 256 * blocks * r + (1 << 20), key, sizeof key) != 1) {
        return "not enough memory for scrypt";
    }
    crypt_derive(key, "continuous backup", (struct crypt_bytes){NULL, 0}, secret);
    explicit_bzero(key, sizeof key);
    return NULL;
}

const char *backup_key_open_root(const uint8_t parameters[BACKUP_KEY_PARAMETERS],
                                 const char *passphrase, const uint8_t box[CRYPT_KEY + CRYPT_BOX],
                                 uint8_t root[CRYPT_KEY])
{
    uint8_t secret[CRYPT_KEY];
    const char *err = backup_key_derive(parameters, passphrase, secret);
    if (err == NULL && !crypt_box_open(&(struct crypt_pair){secret, NULL}, BACKUP_BOX_STORED,
                                       (struct crypt_bytes){box, CRYPT_KEY + CRYPT_BOX}, root)) {
        err = "wrong passphrase";
    }
    explicit_bzero(secret, sizeof secret);
    return err;
}
