/* backup_key.c: see backup_key.h. */
#include "proto/backup_key.h"

#include <openssl/evp.h>

#include "proto/utf8.h"

enum { COST_LOG2_N = 16, COST_R = 8, COST_P = 2, COST_LOG2_N_MAX = 20, COST_P_MAX = 16 };

/* Checks the character at `p` in valid UTF-8. */
static const char *check_character(const uint8_t *p)
{
    if (p[0] == '\n' || p[0] == '\r') {
        return "it has more than one line";
    }
    if (p[0] < ' ' || p[0] == 0x7f || (p[0] == 0xc2 && p[1] < 0xa0)) {
        return "it contains a tab or another control character";
    }
    if ((p[0] == 0xc2 && p[1] == 0xa0) /* U+00A0 */ ||
        (p[0] == 0xe2 && p[1] == 0x80 && (p[2] <= 0x8b || p[2] == 0xaf)) /* U+2000-200B, 202F */ ||
        (p[0] == 0xef && p[1] == 0xbb && p[2] == 0xbf) /* U+FEFF */) {
        return "it contains a no-break or other special space, as in text copied from a web page";
    }
    if (p[0] == 0xcc || (p[0] == 0xcd && p[1] < 0xb0) /* U+0300-036F */) {
        return "it has an accent as a separate character (Unicode NFD); type it again";
    }
    return NULL;
}

const char *backup_key_check_passphrase(const char *passphrase)
{
    size_t n = strlen(passphrase);
    if (n < BACKUP_PASSPHRASE_MIN) {
        return "it must have at least 12 characters";
    }
    const char *err = utf8_valid(passphrase, n) ? NULL : "it is not valid UTF-8; save it as UTF-8";
    for (size_t i = 0; err == NULL && i < n; i++) {
        err = check_character((const uint8_t *)passphrase + i);
    }
    if (err == NULL && (passphrase[0] == ' ' || passphrase[n - 1] == ' ')) {
        return "it begins or ends with a space";
    }
    return err;
}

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
        err = BACKUP_WRONG_PASSPHRASE;
    }
    explicit_bzero(secret, sizeof secret);
    return err;
}
