/* job_releases.h: the rules for versions, aliases, permissions and layers that involve other jobs
 * or the caller. The rules within one job are in proto/jobs/releases.h and layer.h.
 *
 * The functions with `err` return 0, or an error code and fill it. */
#ifndef SLUICE_CONTROL_JOB_RELEASES_H
#define SLUICE_CONTROL_JOB_RELEASES_H

#include "server/control/jobs/jobs_impl.h"

/* Applies a change from PUBLISH to MOVE_CODE, or the publishing part of CODE, to an unpacked
 * job. */
int job_releases_change(const struct call *call, const Sluice__JobChange *m, Sluice__JobInfo *job,
                        char err[ERR_MAX]);
/* Checks that the layers of a request's settings exist and that the caller may use them, and
 * stores their archives in the settings. Layers that `before` (may be NULL) has are always kept. */
int job_releases_bind_layers(const struct call *call, const char *account,
                             const Sluice__JobInfo *before, const Sluice__Function *f,
                             char err[ERR_MAX]);
/* Checks the unpacked size of a function's code and layers together. */
int job_releases_check_size(const Sluice__Function *f, char err[ERR_MAX]);
/* Sets the current offsets of the layers of all versions, for a worker. */
void job_releases_locate_layers(const struct cluster_map *map, Sluice__JobInfo *job);
/* Returns true if a worker of this level can run the job and the function that the job calls. */
bool job_releases_suit_worker(const struct cluster_map *map, const Sluice__JobInfo *job,
                              uint32_t worker_level);
/* Drops a layer's deleted versions that no function uses, and marks the layer as being deleted once
 * it has been empty for a day. Returns true if it changed `job`, the unpacked body of `o`. */
bool job_releases_prune_layer(const struct cluster_map *map, const struct access_object *o,
                              Sluice__JobInfo *job, uint64_t now_ms);

#endif
