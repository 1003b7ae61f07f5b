/* backup_file.h: the file format of `sluice cluster backup`. No I/O.
 *
 *   "SLUICE BACKUP 1\n" | 16 B cluster id | u64 creation time, ms | 32 B program version string
 *   | u8 log2 of N | u8 r | u8 p | 16 B salt | 12 B nonce | AES-256-GCM of a BackupContent
 *   | 32 B SHA-256 of all preceding bytes
 *
 * The content key and the key that decrypts the cluster's root key are derived from
 * scrypt(passphrase, salt, N, r, p). The bytes before the nonce are authenticated with the content.
 * The hash distinguishes a damaged file from a wrong passphrase. */
#ifndef SLUICE_CLI_BACKUP_FILE_H
#define SLUICE_CLI_BACKUP_FILE_H

#include "proto/crypt.h"

enum { BACKUP_SALT = 16, BACKUP_VERSION = 32, BACKUP_RANDOM = BACKUP_SALT + CRYPT_NONCE };

struct backup_header {
    uint8_t cluster[16];
    uint64_t made_ms;
    char version[BACKUP_VERSION + 1];
    uint8_t cost[3];               /* scrypt parameters: log2 of N, r, p */
    uint8_t random[BACKUP_RANDOM]; /* salt followed by nonce */
};
struct backup_keys {
    uint8_t content[CRYPT_KEY];
    /* private key; the cluster encrypts its root key to the matching public key */
    uint8_t root[CRYPT_KEY];
};

/* Sets the scrypt parameters and derives the keys for a new file. `random` is 28 fresh random
 * bytes. Returns false if scrypt cannot allocate its 64 MiB. */
bool backup_begin(struct backup_header *h, const uint8_t random[BACKUP_RANDOM],
                  const char *passphrase, struct backup_keys *keys);
/* Encrypts `content` and builds the backup file. Returns the malloc'ed file and sets *n to its
 * size. */
uint8_t *backup_encrypt(const struct backup_header *h, const struct backup_keys *keys,
                        struct crypt_bytes content, size_t *n);
/* Verifies and decrypts a backup file. Returns NULL and sets *content (malloc'ed), or returns a
 * static error message. */
const char *backup_decrypt(const uint8_t *file, size_t n, const char *passphrase,
                           struct backup_header *h, struct backup_keys *keys, uint8_t **content,
                           size_t *len);

#endif
