/* backup.h: declarations shared by `sluice cluster backup` and `sluice cluster restore`. */
#ifndef SLUICE_CLI_BACKUP_H
#define SLUICE_CLI_BACKUP_H

#include "client/cli/backup/backup_file.h"
#include "client/cli/cli.h"
#include "proto/util/err.h"

enum { BACKUP_LOCATION_MAX = 1400, BACKUP_BOX = CRYPT_KEY + CRYPT_BOX };

/* ---- backup.c ---- */

/* Fetches a consistent snapshot of the cluster's state, with secrets encrypted to the public key
 * `to`. Returns 0 and sets *out (release with cli_free), or prints an error and returns the exit
 * status. */
int backup_fetch(struct cli *c, const uint8_t to[CRYPT_PUBLIC], Sluice__BackupContent **out,
                 uint8_t cluster[16]);
/* Returns the item's kind, such as "stream" or "user". Sets *name and *account, which point into
 * the item. */
const char *backup_kind(const Sluice__BackupItem *item, const char **name, const char **account);
/* Reads the passphrase for a new backup. At a terminal it is entered twice, because a typo would
 * make the backup unreadable. Prints an error and returns NULL on failure. */
char *backup_new_passphrase(struct cli *c);

/* ---- restore.c, restore_store.c ---- */

/* Encrypts a backup's root key to the cluster's import key. Returns CLI_DONE or the exit status. */
int backup_box_root(struct cli *c, const uint8_t root[CRYPT_KEY], uint8_t box[BACKUP_BOX]);
/* Returns true if the arguments name an object store's continuous backup rather than a file. */
bool backup_is_continuous(struct cli *c);
int backup_restore_continuous(struct cli *c);
/* Decrypts the cluster's own backup with --passphrase-file, as a test. Returns the exit status. */
int backup_check_passphrase(struct cli *c);

/* ---- backup_code.c: code of functions ---- */

/* Downloads the code of every function in the backup content and appends it to the content. */
void backup_add_code(struct cli *c, Sluice__BackupContent *to);
/* Uploads the code unless the function has some. Returns 0, or an error code and its reason. */
int backup_restore_code(struct cli *c, const Sluice__BackupCode *b, char err[ERR_MAX]);

/* ---- backup_store.c: a directory or s3://BUCKET/PREFIX ---- */

/* Atomically writes a backup file called `name` under `to`, and stores its full location in
 * `where`. Prints an error and returns false on failure. */
bool backup_write(struct cli *c, const char *to, const char *name, const uint8_t *data, size_t n,
                  char where[BACKUP_LOCATION_MAX]);
/* Reads the backup file `from`, or the newest one if `from` is a directory or prefix, and stores
 * its full location in `where`. The caller frees *data. Prints an error and returns false on
 * failure. */
bool backup_read(struct cli *c, const char *from, uint8_t **data, size_t *n,
                 char where[BACKUP_LOCATION_MAX]);

#define BACKUP_SUFFIX ".backup"
#define BACKUP_STORE_OPTIONS \
    {"passphrase-file", "FILE", \
     "file that contains the passphrase, or - for standard input (default: $" CLI_SECRET_VARIABLE \
     ", or prompt at the terminal)"}, \
        {"address", "URL", "S3 endpoint (default: $AWS_ENDPOINT_URL_S3, or Amazon S3)"}, \
        {"user", "KEY", "S3 access key ID (default: $AWS_ACCESS_KEY_ID)"}, \
    { \
        "secret-file", "FILE", \
            "file that contains the S3 secret key (default: $AWS_SECRET_ACCESS_KEY)" \
    }

#endif
