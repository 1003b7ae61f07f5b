/* The parts of a decision that depend on a stored job: its tags, for aws:ResourceTag conditions,
 * and whether it has its code yet. */
#ifndef SLUICE_ACCESS_JOB_TAGS_H
#define SLUICE_ACCESS_JOB_TAGS_H

#include "proto/jobs/descriptor.h"
#include "proto/util/err.h"
#include "server/access/access.h"

/* Like access_allows(). If q->resource is the ARN of a job in `map`, its tags apply.
 * For a consumer, the Deny statements of its stream apply, and for a copy, those on its original.
 * The feature level decides q->key_rule. */
int job_tags_allows(const struct access *a, const struct cluster_map *map,
                    const struct access_question *q, bool *lasting, char err[ERR_MAX]);

/* Returns the stored job, which the caller frees, or NULL. */
Sluice__JobInfo *job_tags_read_job(const struct cluster_map *map, const char *account,
                                   const struct job_descriptor *d, const char *name);

/* Returns the job's action that replaces `action` on its hidden stream of records, or NULL. */
const char *job_tags_stream_action(const struct cluster_map *map, const char *account,
                                   const struct job_descriptor *d, const char *name,
                                   const char *action);

/* Returns true if the caller acts for a function that uses the layer with this hidden stream. */
bool job_tags_uses_layer(const struct cluster_map *map, const struct caller *caller,
                         const struct map_stream *s);

#endif
