/* administrator.h: access key and secret of a cluster's first user, in a file of one line: the access key, a blank, the secret.
 *
 * Either the user brings it (setting administrator), or the controller's leader makes it as DATA/administrator, before it proposes the user: so there is never one whose credentials nobody has. */
#ifndef SLUICE_ACCESS_ADMINISTRATOR_H
#define SLUICE_ACCESS_ADMINISTRATOR_H

#include "proto/util/err.h"
#include "server/access/caller.h"
#include "storage/env.h"

enum { SECRET_MIN = 16, SECRET_MAX = 128, SECRET_MADE = 40, ACCESS_KEY_MADE = 20 }; /* MADE: lengths of random ones. An access key of one's own has 4 to CALLER_KEY_MAX characters */

/* Lives in locked memory (server/keys/secret.h). */
struct administrator { char id[CALLER_KEY_MAX + 1], secret[SECRET_MAX + 1]; };

/* Random ones: "SLAK" and 16 letters or digits; 40 characters of base64. */
void access_key_make(struct env *env, char id[ACCESS_KEY_MADE + 1], char secret[SECRET_MADE + 1]);
/* Blocks. 0, -errno, or SLUICE_E_INVALID; with the reason. */
int administrator_load(struct env *env, const char *path, struct administrator *out,
                       char why[ERR_MAX]);
/* Blocks, until the file is durable. Only its owner may read it. 0 or -errno. */
int administrator_store(struct env *env, const char *folder, const struct administrator *a);

#endif
