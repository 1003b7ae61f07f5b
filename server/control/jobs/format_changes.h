/* format_changes.h: makes deliveries and queries follow a change of their streams' formats.
 *
 * The job gets a new version, as after an update, so a batch in flight keeps its earlier formats. A
 * query with state would be rebuilt, which can lose state. It stops until its owner updates it. */
#ifndef SLUICE_CONTROL_FORMAT_CHANGES_H
#define SLUICE_CONTROL_FORMAT_CHANGES_H

#include "proto/util/err.h"
#include "server/state/cluster_map.h"
#include "sluice.pb-c.h"

/* Returns a copy of the job with the formats that an update gives it, or NULL if it has them
 * already. Sets *stream to a source that has changed. */
Sluice__JobInfo *format_changes_apply(const struct cluster_map *map, const char *account,
                                      const Sluice__JobInfo *job, const char **stream);

/* Returns the job's next version, which the caller frees, or NULL if its formats are current or it
 * cannot follow them by itself. */
Sluice__JobInfo *format_changes_follow(const struct cluster_map *map, const char *account,
                                       const Sluice__JobInfo *job);

/* Returns true and fills `err` if the job must stop, because it cannot follow by itself. */
bool format_changes_stop_job(const struct cluster_map *map, const Sluice__JobInfo *job,
                             char err[ERR_MAX]);

#endif
