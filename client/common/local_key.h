/* local_key.h: the access keys that the Debian package keeps for the node on this machine.
 *
 * Each key is a file in /etc/sluice/secrets with its ID and secret on one line. The file's
 * permissions decide who can use it. */
#ifndef SLUICE_LOCAL_KEY_H
#define SLUICE_LOCAL_KEY_H

#include "client/sluice.h"

struct local_key {
    char id[129], secret[129];
};

/* Reads the key in the file `name` and adds it to `o`, whose strings then point into `key`. That
 * happens only if `o` has no credentials and no CA, and addresses the local node's default port.
 * Returns 0, -EACCES if the caller may not read the key, or -ENOENT if no key applies. */
int local_key_apply(struct local_key *key, const char *name, struct sluice_client_options *o);

#endif
