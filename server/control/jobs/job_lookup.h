/* job_lookup.h: reads the definitions of jobs from a cluster map, on any lane. */
#ifndef SLUICE_CONTROL_JOB_LOOKUP_H
#define SLUICE_CONTROL_JOB_LOOKUP_H

#include "server/state/access_state.h"
#include "server/state/cluster_map.h"
#include "sluice.pb-c.h"

/* Returns the stored job, or NULL if the map has none of that name. */
const struct access_object *job_find(const struct cluster_map *map, const char *account,
                                     Sluice__JobKind kind, const char *name);
/* Decodes a stored job and fills in the fields that follow from the map. Returns NULL if it is
 * malformed. The caller releases the result with job_free(). */
Sluice__JobInfo *job_read(const struct cluster_map *map, const struct access_object *o);
void job_free(Sluice__JobInfo *job);
/* Returns the connection, without its secret, to which a delivery with these settings would write,
 * or NULL. `stored` is NULL for a new delivery. The caller frees the result. */
Sluice__Connection *job_read_destination(const struct cluster_map *map, const char *account,
                                         const Sluice__JobInfo *stored, const Sluice__Delivery *d);
/* Returns true if the job's hidden streams exist and the job is not being deleted. */
bool job_is_ready(const struct cluster_map *map, const Sluice__JobInfo *job);

#endif
