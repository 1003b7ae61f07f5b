/* revived_credentials.h: finds the credentials that the restore of an earlier point makes valid
 * again. Pure. */
#ifndef SLUICE_REVIVED_CREDENTIALS_H
#define SLUICE_REVIVED_CREDENTIALS_H

#include "server/state/cluster_map.h"
#include "sluice.pb-c.h"

enum { REVIVED_ROWS_MAX = 10000 };

/* Sets the reply's `revived` and `revived_total`. revived_credentials_free() frees the rows. */
void revived_credentials_list(const struct cluster_map *point, const struct cluster_map *newest,
                              Sluice__StoreRestoreReply *reply);
void revived_credentials_free(Sluice__StoreRestoreReply *reply);

#endif
