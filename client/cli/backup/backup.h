/* backup.h: what `sluice cluster backup` and `sluice cluster restore` share. */
#ifndef SLUICE_CLI_BACKUP_H
#define SLUICE_CLI_BACKUP_H

#include "client/cli/backup/backup_file.h"
#include "client/cli/cli.h"
#include "proto/util/err.h"

enum { BACKUP_WHERE_MAX = 1400 };

/* ---- backup.c ---- */

/* The cluster's whole state, of one moment; secrets are boxed for the public key `to`. 0 and *out
 * (cli_free), or the exit status, as was said on stderr. */
int backup_fetch(struct cli *c, const uint8_t to[CRYPT_PUBLIC], Sluice__BackupContent **out,
                 uint8_t cluster[16]);
/* What it is, "stream" or "user", and its name, which the item has. */
const char *backup_kind(const Sluice__BackupItem *item, const char **name, const char **account);

/* ---- backup_code.c: code of functions ---- */

/* Adds the code of all functions that the content has. */
void backup_add_code(struct cli *c, Sluice__BackupContent *to);
/* Uploads the code unless the function has some. Returns 0, or an error code and its reason. */
int backup_restore_code(struct cli *c, const Sluice__BackupCode *b, char why[ERR_MAX]);

/* ---- backup_place.c: a folder, or s3://BUCKET/PREFIX. Where: for messages. False: said on stderr. ---- */

/* The whole file under that name, or nothing. */
bool backup_write(struct cli *c, const char *to, const char *name, const uint8_t *data, size_t n,
                  char where[BACKUP_WHERE_MAX]);
/* The file itself, or the newest one of a folder. *data is malloc'ed. */
bool backup_read(struct cli *c, const char *from, uint8_t **data, size_t *n,
                 char where[BACKUP_WHERE_MAX]);

#define BACKUP_END ".backup"
#define BACKUP_PLACE_OPTIONS \
    {"passphrase-file", "FILE", \
     "file with the passphrase, - for standard input. Without it: " CLI_SECRET_VARIABLE \
     " of the environment, or typed at the terminal"}, \
        {"address", "URL", "of the S3 store (default: AWS_ENDPOINT_URL_S3, else Amazon's)"}, \
        {"user", "KEY", "its access key (default: AWS_ACCESS_KEY_ID)"}, \
    { \
        "secret-file", "FILE", "file with its secret key (default: AWS_SECRET_ACCESS_KEY)" \
    }

#endif
