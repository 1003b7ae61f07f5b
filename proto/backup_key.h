/* backup_key.h: the key pair that the passphrase of a continuous backup yields. The cluster knows
 * only the public key. */
#ifndef SLUICE_BACKUP_KEY_H
#define SLUICE_BACKUP_KEY_H

#include "proto/crypt.h"

/* The parameters of scrypt: u8 log2 of N | u8 r | u8 p | salt */
enum { BACKUP_KEY_SALT = 16, BACKUP_KEY_PARAMETERS = 3 + BACKUP_KEY_SALT };
enum { BACKUP_PASSPHRASE_MIN = 12, BACKUP_PASSPHRASE_KIB = 4 };

/* Purposes of boxes with a cluster's root key: for the passphrase, and for a new cluster. */
#define BACKUP_BOX_STORED "backup"
#define BACKUP_BOX_RESTORED "restore"

/* Returns why a passphrase is unsuitable, or NULL. It must be long enough, and have nothing that
 * would be missing if somebody read it from the screen and typed it again. */
const char *backup_key_check_passphrase(const char *passphrase);
/* Writes the current cost and the salt, which must be random. */
void backup_key_parameters(const uint8_t salt[BACKUP_KEY_SALT], uint8_t out[BACKUP_KEY_PARAMETERS]);
/* Derives the private key. Returns NULL, or a static error message. */
const char *backup_key_derive(const uint8_t parameters[BACKUP_KEY_PARAMETERS],
                              const char *passphrase, uint8_t secret[CRYPT_KEY]);
#define BACKUP_WRONG_PASSPHRASE "wrong passphrase"
/* Decrypts a root key. Returns NULL, or a static error message such as the one above. */
const char *backup_key_open_root(const uint8_t parameters[BACKUP_KEY_PARAMETERS],
                                 const char *passphrase, const uint8_t box[CRYPT_KEY + CRYPT_BOX],
                                 uint8_t root[CRYPT_KEY]);

#endif
