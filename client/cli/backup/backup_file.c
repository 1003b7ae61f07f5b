/* backup_file.c: see backup_file.h. */
#include "client/cli/backup/backup_file.h"

#include <openssl/evp.h>
#include <stdlib.h>

#include "proto/backup_key.h"
#include "proto/base.h"

enum {
    COST_LOG2_N = 16,
    COST_R = 8,
    COST_P = 2,
    COST_LOG2_N_MAX = 20,
    COST_P_MAX = 16,
    MAGIC = 16,
    AT_CLUSTER = MAGIC,
    AT_CREATED = AT_CLUSTER + 16,
    AT_VERSION = AT_CREATED + 8,
    AT_COST = AT_VERSION + BACKUP_VERSION,
    AT_RANDOM = AT_COST + 3,
    AT_NONCE = AT_RANDOM + BACKUP_SALT,
    AT_CONTENT = AT_NONCE + CRYPT_NONCE,
    FILE_OVERHEAD = AT_CONTENT + CRYPT_TAG + CRYPT_HASH
};
static const char magic[] = "SLUICE BACKUP ", version[] = "1\n";

static bool make_keys(const struct backup_header *h, const char *passphrase,
                      struct backup_keys *keys)
{
    uint8_t key[CRYPT_KEY];
    uint64_t blocks = 1ull << h->cost[0];
    bool ok =
        EVP_PBE_scrypt(passphrase, strlen(passphrase), h->random, BACKUP_SALT, blocks, h->cost[1],
                       h->cost[2], 256 * blocks * h->cost[1], key, sizeof key) == 1;
    if (ok) {
        crypt_derive(key, "backup content", (struct crypt_bytes){NULL, 0}, keys->content);
        crypt_derive(key, "backup root", (struct crypt_bytes){NULL, 0}, keys->root);
    }
    explicit_bzero(key, sizeof key);
    return ok;
}

bool backup_begin(struct backup_header *h, const uint8_t random[BACKUP_RANDOM],
                  const char *passphrase, struct backup_keys *keys)
{
    const uint8_t cost[] = {COST_LOG2_N, COST_R, COST_P};
    memcpy(h->cost, cost, sizeof cost);
    memcpy(h->random, random, BACKUP_RANDOM);
    return make_keys(h, passphrase, keys);
}

uint8_t *backup_encrypt(const struct backup_header *h, const struct backup_keys *keys,
                        struct crypt_bytes content, size_t *n)
{
    *n = FILE_OVERHEAD + content.n;
    uint8_t *file = xcalloc(1, *n);
    memcpy(file, magic, strlen(magic));
    memcpy(file + strlen(magic), version, strlen(version));
    memcpy(file + AT_CLUSTER, h->cluster, sizeof h->cluster);
    put_u64(file + AT_CREATED, h->made_ms);
    memcpy(file + AT_VERSION, h->version, strnlen(h->version, BACKUP_VERSION));
    memcpy(file + AT_COST, h->cost, sizeof h->cost);
    memcpy(file + AT_RANDOM, h->random, sizeof h->random);
    crypt_seal(keys->content, file + AT_NONCE, (struct crypt_bytes){file, AT_NONCE}, content,
               file + AT_CONTENT);
    crypt_hash(&(struct crypt_bytes){file, *n - CRYPT_HASH}, 1, file + *n - CRYPT_HASH);
    return file;
}

/* Checks the file's hash and parses its header. Returns NULL, or a static error message. */
static const char *read_header(const uint8_t *file, size_t n, struct backup_header *h)
{
    uint8_t hash[CRYPT_HASH] = {0};
    if (n < MAGIC || memcmp(file, magic, strlen(magic)) != 0) {
        return "not a cluster backup";
    }
    if (memcmp(file + strlen(magic), version, strlen(version)) != 0) {
        return "the backup was written by a newer version of sluice; use that version";
    }
    if (n >= FILE_OVERHEAD) {
        crypt_hash(&(struct crypt_bytes){file, n - CRYPT_HASH}, 1, hash);
    }
    if (n < FILE_OVERHEAD || memcmp(hash, file + n - CRYPT_HASH, CRYPT_HASH) != 0) {
        return "the file is damaged or incomplete";
    }
    *h = (struct backup_header){.made_ms = get_u64(file + AT_CREATED)};
    memcpy(h->cluster, file + AT_CLUSTER, sizeof h->cluster);
    memcpy(h->version, file + AT_VERSION, BACKUP_VERSION);
    memcpy(h->cost, file + AT_COST, sizeof h->cost);
    memcpy(h->random, file + AT_RANDOM, sizeof h->random);
    bool cost_ok = h->cost[0] > 0 && h->cost[0] <= COST_LOG2_N_MAX && h->cost[1] == COST_R &&
                   h->cost[2] > 0 && h->cost[2] <= COST_P_MAX;
    return cost_ok ? NULL : "the file's scrypt cost parameter is out of range";
}

const char *backup_decrypt(const uint8_t *file, size_t n, const char *passphrase,
                           struct backup_header *h, struct backup_keys *keys, uint8_t **content,
                           size_t *len)
{
    const char *err = read_header(file, n, h);
    if (err != NULL) {
        return err;
    }
    if (!make_keys(h, passphrase, keys)) {
        return "not enough memory for scrypt";
    }
    struct crypt_bytes sealed = {file + AT_CONTENT, n - AT_CONTENT - CRYPT_HASH};
    *len = sealed.n - CRYPT_TAG;
    *content = xmalloc(*len + 1);
    if (!crypt_open(keys->content, file + AT_NONCE, (struct crypt_bytes){file, AT_NONCE}, sealed,
                    *content)) {
        free(*content);
        explicit_bzero(keys, sizeof *keys);
        return BACKUP_WRONG_PASSPHRASE;
    }
    return NULL;
}
