/* own_connection_name.h: recognizes a delivery's own connection (own_connection.h). The AWS
 * endpoint uses this too, and cannot include the controller's types. */
#ifndef SLUICE_OWN_CONNECTION_NAME_H
#define SLUICE_OWN_CONNECTION_NAME_H

#include <stdbool.h>

#include "sluice.pb-c.h"

struct cluster_map;
struct keyring;

/* Returns true if the name has the prefix that marks a delivery's own connection. */
bool own_connection_has_name(const char *name);
/* Returns the secret of the job's own connection, which the caller wipes and frees. Returns NULL if
 * there is none or it cannot be decrypted. The caller must authorize the user. */
char *own_connection_read_secret(const struct cluster_map *map, const struct keyring *ring,
                                 const Sluice__JobInfo *job);

#endif
