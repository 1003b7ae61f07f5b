/* The tags of deliveries, functions, mappings and queries, for aws:ResourceTag conditions. */
#ifndef SLUICE_ACCESS_JOB_TAGS_H
#define SLUICE_ACCESS_JOB_TAGS_H

#include "proto/util/err.h"
#include "server/access/access.h"

/* Like access_allows(). If q->resource is the ARN of a job in `map`, its tags apply. */
int job_tags_allows(const struct access *a, const struct cluster_map *map,
                    const struct access_question *q, bool *lasting, char why[ERR_MAX]);

#endif
