/* backup_file.h: the file of `sluice cluster backup`. Pure.
 *
 *   "SLUICE BACKUP 1\n" | 16 B cluster id | u64 made, ms | 32 B version of the program, text
 *   | u8 log2 of N | u8 r | u8 p | 16 B salt | 12 B nonce | AES-256-GCM of a BackupContent
 *   | 32 B SHA-256 of all before
 *
 * The content's key and the key that opens the cluster's root are derived from
 * scrypt(passphrase, salt, N, r, p). What stands before the nonce is authenticated with the content. The
 * hash tells a damaged file from a wrong passphrase. */
#ifndef SLUICE_CLI_BACKUP_FILE_H
#define SLUICE_CLI_BACKUP_FILE_H

#include "proto/crypt.h"

enum { BACKUP_SALT = 16, BACKUP_VERSION = 32, BACKUP_RANDOM = BACKUP_SALT + CRYPT_NONCE };

struct backup_head {
    uint8_t cluster[16];
    uint64_t made_ms;
    char version[BACKUP_VERSION + 1];
    uint8_t cost[3];               /* of scrypt: log2 of N, r, p */
    uint8_t random[BACKUP_RANDOM]; /* salt, nonce */
};
struct backup_keys {
    uint8_t content[CRYPT_KEY];
    uint8_t root[CRYPT_KEY]; /* secret half; the cluster boxes its root for the public one */
};

/* Costs and keys for a new file; random: 28 fresh bytes. False: no memory for scrypt, which takes 64 MiB. */
bool backup_begin(struct backup_head *h, const uint8_t random[BACKUP_RANDOM],
                  const char *passphrase, struct backup_keys *keys);
/* The file, malloc'ed. */
uint8_t *backup_close(const struct backup_head *h, const struct backup_keys *keys,
                      struct crypt_bytes content, size_t *n);
/* NULL and the content (malloc'ed), or why not. */
const char *backup_open(const uint8_t *file, size_t n, const char *passphrase,
                        struct backup_head *h, struct backup_keys *keys, uint8_t **content,
                        size_t *len);

#endif
