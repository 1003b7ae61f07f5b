/* copy_rights.h: extends a stream's restrictions to its restored copies. Pure; on any lane. */
#ifndef SLUICE_ACCESS_COPY_RIGHTS_H
#define SLUICE_ACCESS_COPY_RIGHTS_H

#include "server/access/access.h"

/* If q->resource is a copy or one of its consumers, returns DENIED if the caller's policies, ACLs
 * or private endpoint deny the action under the name of an original. What only NotResource allows
 * for the copy must be allowed for the originals too. Otherwise returns 0. A copy can be deleted
 * even if its original cannot. *lasting, which may be NULL, is only ever cleared. */
int copy_rights_check(const struct access *a, const struct cluster_map *map,
                      const struct access_question *q, bool *lasting, char err[ERR_MAX]);

#endif
